//! Compiles `proto/` to Rust. The result is committed, so that a build needs no protobuf compiler.

use std::fs;
use std::path::{Path, PathBuf};

use protox::prost_reflect::prost_types::FileDescriptorSet;

pub(crate) fn descriptors() -> FileDescriptorSet {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../proto");
    let mut files: Vec<PathBuf> = fs::read_dir(root.join("tidegate/v1")).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "proto"));
    files.sort();
    protox::compile(files, [root]).unwrap()
}

#[test]
fn the_generated_code_is_up_to_date() {
    let folder = tempfile::tempdir().unwrap();
    // `bytes` fields share the buffer they were received in.
    tonic_prost_build::configure().bytes(".").out_dir(folder.path()).compile_fds(descriptors()).unwrap();
    let generated = fs::read_to_string(folder.path().join("tidegate.v1.rs")).unwrap();
    let committed = concat!(env!("CARGO_MANIFEST_DIR"), "/src/generated/tidegate.v1.rs");
    if fs::read_to_string(committed).unwrap() != generated {
        assert!(
            std::env::var_os("TIDEGATE_UPDATE_GOLDEN").is_some(),
            "run `TIDEGATE_UPDATE_GOLDEN=1 cargo test -p tidegate-proto codegen`"
        );
        fs::write(committed, generated).unwrap();
    }
}
