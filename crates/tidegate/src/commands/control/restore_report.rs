//! Tells the operator what a restore has recovered, and what may have come back.

use tidegate_admin::api::Restored;
use tidegate_ledger::UnixMillis;

/// What else may know of the decisions since the backup.
#[derive(Clone, Copy)]
pub(in crate::commands) enum Installation {
    Mesh,
    /// `tidegate serve`, whose edge keeps nothing.
    OneServer,
}

/// One sentence for each line.
pub(in crate::commands) fn lines(restored: &Restored, installation: Installation) -> Vec<String> {
    let mut lines = vec![format!(
        "The backup has the configuration and the API keys of {}: repeat later changes of those.",
        UnixMillis(restored.backup_time_ms)
    )];
    let recovered = &restored.recovered;
    let has_directory = !recovered.directories.is_empty();
    if has_directory || recovered.records > 0 {
        let place = if has_directory { recovered.directories.join(", ") } else { "the old data directory".to_owned() };
        lines.push(format!("Later revocations and other final decisions that were recovered from {place}: {}.", recovered.records));
    }
    lines.push(match installation {
        _ if !restored.has_final_records => format!("It is from before feature level 8, so repeat what you did since: {UNDONE}."),
        Installation::Mesh => format!(
            "Edges and control nodes of the old cluster return later decisions when they connect. If none is left, repeat those: {UNDONE}."
        ),
        Installation::OneServer if has_directory => return lines,
        Installation::OneServer => format!(
            "No later decisions were found. If the old data directory exists, copy its `control/final-records` to the same place in this one, \
             and restart. Otherwise repeat what you did since: {UNDONE}."
        ),
    });
    lines
}

const UNDONE: &str = "revoked API keys and replaced secrets may work again, disabled people may be enabled, ended grants and erased names \
                      may be back, and top-ups may be missing";
