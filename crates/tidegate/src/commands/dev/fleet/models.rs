//! The fictional models of the simulated providers.

use tidegate_ledger::Metered;
use tidegate_routing::ParameterSet;

pub(super) struct Model {
    pub(super) slug: &'static str,
    pub(super) name: &'static str,
    pub(super) description: &'static str,
    /// List prices in cents per million tokens.
    pub(super) prompt: u64,
    pub(super) completion: u64,
    pub(super) context: u32,
    pub(super) output: u32,
    pub(super) images: bool,
    reasons: bool,
    /// Its one kind of output.
    pub(super) gives: &'static str,
    /// The unit that it is billed by instead of tokens, and its list price in millionths of a dollar.
    pub(super) unit: Option<(&'static str, u64)>,
    /// The first letters of the vendors that serve it.
    pub(super) hosts: &'static str,
}

impl Model {
    pub(super) fn parameters(&self) -> ParameterSet {
        let reasoning = ParameterSet::from_names(["reasoning", "include_reasoning", "reasoning_effort", "thinking"]);
        ParameterSet::all().missing_from(if self.reasons { ParameterSet::EMPTY } else { reasoning })
    }

    const fn images(self) -> Self {
        Self { images: true, ..self }
    }

    const fn reasons(self) -> Self {
        Self { reasons: true, ..self }
    }

    const fn about(self, description: &'static str, output: u32) -> Self {
        Self { description, output, ..self }
    }

    const fn per(self, unit: &'static str, micro_dollars: u64) -> Self {
        Self { unit: Some((unit, micro_dollars)), ..self }
    }

    const fn gives(self, gives: &'static str) -> Self {
        Self { gives, ..self }
    }
}

/// `thousands` is the context length.
const fn model(slug: &'static str, name: &'static str, [prompt, completion]: [u64; 2], thousands: u32, hosts: &'static str) -> Model {
    let description = "A simulated model.";
    let context = thousands * 1_000;
    Model {
        slug,
        name,
        description,
        prompt,
        completion,
        context,
        output: 16_384,
        images: false,
        reasons: false,
        gives: "text",
        unit: None,
        hosts,
    }
}

pub(super) static MODELS: [Model; 24] = [
    model("tidal/harbor", "Harbor", [200, 800], 128, "bksgd")
        .about("A simulated all-round model; every simulated provider hosts it.", 16_384)
        .images()
        .reasons(),
    model("tidal/reef-mini", "Reef Mini", [100, 300], 32, "bkgd").about("A simulated small model.", 8_192).reasons(),
    model("tidal/abyss", "Abyss", [500, 2_500], 200, "bsg").about("A simulated reasoning model.", 64_000).images().reasons(),
    Model { context: 8_192, ..model("tidal/chart-embed", "Chart Embed", [100, 0], 0, "bkg") }
        .about("A simulated model for vectors: texts with common words are near each other.", 1)
        .gives("embeddings")
        .reasons(),
    model("tidal/pilot-rerank", "Pilot Rerank", [100, 0], 32, "bk")
        .about("A simulated model that ranks texts by the words they share with a question.", 1)
        .gives("rerank")
        .reasons(),
    model("tidal/canvas-image", "Canvas Image", [0, 0], 32, "bkg")
        .about("A simulated image model.", 1)
        .gives("image")
        .images()
        .per(Metered::OUTPUT_IMAGES, 40_000),
    model("tidal/siren-tts", "Siren TTS", [0, 0], 8, "bk")
        .about("A simulated voice. Sounder can transcribe it.", 1)
        .gives("speech")
        .per(Metered::INPUT_CHARACTERS, 15),
    model("tidal/sounder", "Sounder", [0, 0], 8, "bk")
        .about("A simulated transcription model.", 1)
        .gives("transcription")
        .per(Metered::INPUT_SECONDS, 100),
    model("tidal/lookout", "Lookout", [0, 0], 32, "bk")
        .about("A simulated moderation model. It flags the word `attack`.", 1)
        .gives("moderation")
        .images(),
    model("northsea/skiff-3", "Skiff 3", [30, 120], 1_000, "bkg").reasons(),
    model("northsea/ketch", "Ketch", [50, 170], 128, "bd"),
    model("northsea/clipper", "Clipper", [120, 480], 256, "bsg").images(),
    model("northsea/dinghy", "Dinghy", [10, 40], 64, "bkd"),
    model("atoll/lagoon-pro", "Lagoon Pro", [500, 2_300], 1_000, "bsg").images().reasons(),
    model("atoll/coral", "Coral", [200, 1_040], 200, "bs").images(),
    model("atoll/coral-flash", "Coral Flash", [80, 400], 200, "bsg").images().reasons(),
    model("atoll/summit", "Summit", [1_500, 7_500], 400, "bs").images().reasons(),
    model("fjord/narrow-8b", "Narrow 8B", [6, 12], 32, "bkd"),
    model("fjord/deep-70b", "Deep 70B", [60, 90], 128, "bkg"),
    model("fjord/sound-coder", "Sound Coder", [40, 160], 256, "bk").reasons(),
    model("monsoon/drizzle", "Drizzle", [16, 60], 128, "bkg"),
    model("monsoon/squall", "Squall", [56, 220], 256, "bgd").reasons(),
    model("monsoon/typhoon-vl", "Typhoon VL", [110, 440], 256, "bg").images(),
    model("monsoon/cloudburst", "Cloudburst", [300, 1_200], 1_000, "bsg").images().reasons(),
];
