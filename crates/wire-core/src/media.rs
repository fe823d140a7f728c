//! The routes for images, audio and moderation, and what is known of a request's workload before a provider runs it.

use crate::api::Task;

/// A route of OpenAI's API for images, audio or moderation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Media {
    /// `POST /images/generations`.
    ImageGeneration,
    /// `POST /images/edits`.
    ImageEdit,
    /// `POST /audio/speech`.
    Speech,
    /// `POST /audio/transcriptions`.
    Transcription,
    /// `POST /audio/translations`.
    Translation,
    /// `POST /moderations`.
    Moderation,
}

/// The size of a request in the units of its prices.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MediaWork {
    /// Images to generate.
    pub images: u64,
    /// Images in the request.
    pub input_images: u64,
    /// `size`, unless it is `auto`.
    pub size: Option<String>,
    /// `quality`, unless it is `auto`.
    pub quality: Option<String>,
    /// Characters to speak.
    pub characters: u64,
    /// The likely duration of the uploaded audio.
    pub seconds: u64,
    /// Its longest plausible duration.
    pub most_seconds: u64,
}

impl Media {
    /// Every route.
    pub const ALL: [Self; 6] =
        [Self::ImageGeneration, Self::ImageEdit, Self::Speech, Self::Transcription, Self::Translation, Self::Moderation];

    /// Whether its requests may be multipart uploads.
    pub fn has_uploads(self) -> bool {
        matches!(self, Self::ImageEdit | Self::Transcription | Self::Translation)
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::ImageGeneration => "image_generations",
            Self::ImageEdit => "image_edits",
            Self::Speech => "speech",
            Self::Transcription => "transcriptions",
            Self::Translation => "translations",
            Self::Moderation => "moderations",
        }
    }

    pub fn path(self) -> &'static str {
        match self {
            Self::ImageGeneration => "/images/generations",
            Self::ImageEdit => "/images/edits",
            Self::Speech => "/audio/speech",
            Self::Transcription => "/audio/transcriptions",
            Self::Translation => "/audio/translations",
            Self::Moderation => "/moderations",
        }
    }

    pub fn task(self) -> Task {
        match self {
            Self::ImageGeneration | Self::ImageEdit => Task::Draw,
            Self::Speech => Task::Speak,
            Self::Transcription | Self::Translation => Task::Transcribe,
            Self::Moderation => Task::Moderate,
        }
    }
}

impl MediaWork {
    /// Width and height, if `size` has them.
    pub fn dimensions(&self) -> Option<(u64, u64)> {
        let (width, height) = self.size.as_deref()?.split_once('x')?;
        Some((width.parse::<u16>().ok()?.into(), height.parse::<u16>().ok()?.into()))
    }
}
