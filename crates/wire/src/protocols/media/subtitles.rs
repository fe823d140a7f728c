//! Writes the segments of a transcript as SubRip or WebVTT.

use serde::Deserialize;

/// A part of a transcript, with its times in seconds.
#[derive(Deserialize)]
pub(super) struct Segment {
    start: f64,
    end: f64,
    text: String,
}

/// `format` is `srt` or `vtt`.
pub(super) fn write(format: &str, segments: &[Segment]) -> String {
    let is_vtt = format == "vtt";
    let time = |seconds: f64| {
        let ms = (seconds * 1000.0).round() as u64;
        let separator = if is_vtt { '.' } else { ',' };
        format!("{:02}:{:02}:{:02}{separator}{:03}", ms / 3_600_000, ms / 60_000 % 60, ms / 1000 % 60, ms % 1000)
    };
    let cues = segments.iter().zip(1..).map(|(Segment { start, end, text }, number): (_, u64)| {
        let number = if is_vtt { String::new() } else { format!("{number}\n") };
        // A blank line would end the cue.
        format!("{number}{} --> {}\n{}\n\n", time(*start), time(*end), text.trim().replace(['\r', '\n'], " "))
    });
    is_vtt.then(|| "WEBVTT\n\n".to_owned()).into_iter().chain(cues).collect()
}
