//! Small file systems for disk-full tests.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::Command;

/// A disk of its own that is easily filled. Unmounted with the end of the test.
#[derive(Debug)]
pub struct SmallDisk(PathBuf);

impl SmallDisk {
    /// Mounts it.
    ///
    /// # Errors
    /// Why it cannot: it needs the right to mount.
    pub fn mount(at: &str, megabytes: u32) -> Result<SmallDisk, String> {
        std::fs::create_dir_all(at).expect("a directory to mount at");
        let mut command = Command::new("mount");
        command.args(["-t", "tmpfs", "-o", &format!("size={megabytes}m,mode=0700"), "tidegate-test", at]);
        match command.output() {
            Ok(output) if output.status.success() => Ok(SmallDisk(at.into())),
            Ok(output) => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Bytes that are left.
    #[must_use]
    pub fn free(&self) -> u64 {
        let stat = rustix::fs::statvfs(&self.0).expect("it is mounted");
        stat.f_bavail * stat.f_frsize
    }

    /// Writes a file until only so much is left.
    pub fn fill(&self, name: &str, leave: u64) {
        let mut file = std::fs::File::create(self.0.join(name)).expect("an empty file needs no room");
        let chunk = vec![7; 1 << 20];
        while self.free() > leave {
            let length = (self.free() - leave).min(chunk.len() as u64) as usize;
            if file.write(&chunk[..length]).is_err() {
                return;
            }
        }
    }

    /// Removes a file to make room.
    pub fn remove(&self, name: &str) {
        std::fs::remove_file(self.0.join(name)).expect("the file is there");
    }

    /// Whether there is a file of this name.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.0.join(name).exists()
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Lazily: the process that uses it is ended later.
        let _ = Command::new("umount").args(["-l", &self.0.display().to_string()]).status();
    }
}
