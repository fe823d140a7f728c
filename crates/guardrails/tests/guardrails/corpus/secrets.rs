//! Secrets in the shapes that their issuers generate, each with the name that it usually has.
//!
//! The list does not read the detectors' table. It has exact shapes where the table has ranges, and secrets that the table does not know.

use fastrand::Rng;

/// Fills in a template. `{a36}` is 36 letters and digits; the other alphabets are in the `match`.
pub(crate) fn generate(template: &str, rng: &mut Rng) -> String {
    const ALL: &str = "abcdefghijklmnopqrstuvwxyz0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ";
    let mut parts = template.split('{');
    let mut secret = parts.next().unwrap().to_owned();
    for (field, literal) in parts.map(|part| part.split_once('}').unwrap()) {
        let alphabet = match &field[..1] {
            "a" => ALL.to_owned(),
            "b" => format!("{ALL}+/"),
            "u" => format!("{ALL}-_"),
            "c" => format!("{}{}", &ALL[..26], &ALL[36..]),
            "l" => ALL[..36].to_owned(),
            "U" => ALL[26..].to_owned(),
            "d" => ALL[26..36].to_owned(),
            "x" => "0123456789abcdef".to_owned(),
            "p" => format!("{ALL}!#%&*@^"),
            "j" => format!("{}!@#$%^&*(-_=+)", &ALL[..36]),
            "s" => format!("{ALL}!#$%&()*+,-./:;<=>?@[]^_|~"),
            other => panic!("no alphabet `{other}`"),
        };
        secret.extend((0..field[1..].parse().unwrap()).map(|_| char::from(rng.choice(alphabet.bytes()).unwrap())));
        secret.push_str(literal);
    }
    secret
}

/// These must be found without a name.
#[rustfmt::skip]
pub(crate) const WITH_FORMAT: &[&str] = &[
    // Model vendors and their tools
    "sk-{a20}T3BlbkFJ{a20}", "sk-proj-{u74}T3BlbkFJ{u74}", "sk-svcacct-{u74}T3BlbkFJ{u74}", "sk-admin-{u58}T3BlbkFJ{u58}", "sk-ant-api03-{u93}AA",
    "sk-ant-admin01-{u93}AA", "sk-ant-oat01-{u93}AA", "sk-or-v1-{x64}", "sk-{x32}", "sk-{u22}", "sk-api-{u119}", "tg_live_{a10}_{a43}_{a6}",
    "csk-{l48}", "sk_{x48}", "fw_{a24}", "gsk_{a52}", "hf_{c34}", "api_org_{c34}", "jina_{x32}{a28}", "lsv2_pt_{x32}_{x10}", "nvapi-{u64}",
    "pplx-{a48}", "pcsk_{a6}_{a63}", "r8_{a37}", "rpa_{U40}{a6}", "tvly-{a32}", "tgp_v1_{u43}", "pa-{u43}", "wandb_v1_{a27}_{a49}", "xai-{a80}",
    // Clouds
    "LTAI{a20}", "AKIA{U16}", "ASIA{U16}", "ABSK{b128}", "bedrock-api-key-YmVkcm9jay5hbWF6b25hd3MuY29t{b300}", "{a52}JQQJ99{U2}AC{a5}XJ3w3AAABACOG{a4}",
    "{a52}JQQJ99{U2}ACAAAAAAAAAAAAASAZDO{a4}", "{a3}8Q~{u16}.{u8}~{a8}", "{a3}7Q~{u31}", "{b76}+ASt{b5}g==", "{b76}ACDb{b5}A==", "{b76}APIM{b5}w==",
    "{b33}+ASbB{b5}=", "{b33}+AEhC{b5}=", "{b33}AIoTD{b5}=", "{b33}AzCaE{b5}=", "{b42}+ACRA{b5}", "{a42}AzSeB{a5}", "{u44}AzFu{u5}Q==",
    "cfut_{a40}{x8}", "v1.0-{x24}-{x146}", "dop_v1_{x64}", "fo1_{u43}", "fm2_{b400}==", "AIzaSy{u33}", "AQ.Ab8RN6{u44}", "ya29.a0{u200}",
    "ya29.c.{u300}", "GOCSPX-{u28}", "1//0{u99}", "HRKU-AA{u58}", "nfp_{a36}", "rnd_{a28}", "AKID{a32}", "vcp_{a56}",
    // Source code, packages and CI
    "AKCp{a69}", "ATATT3xFfGF0{u171}={x8}", "BBDC-{b44}", "bkua_{x40}", "CCIPAT_{a22}_{x40}", "CLOJARS_{x60}", "cio{a32}", "ddp_{a36}",
    "dckr_pat_{u27}", "SWMTKN-1-{l50}-{l25}", "ghp_{a36}", "gho_{a36}", "ghs_{a36}", "ghr_{a76}", "github_pat_{a22}_{a59}", "glpat-{u20}",
    "glpat-{u40}.01.{l9}", "glrt-{u20}", "gldt-{u20}", "glptt-{x40}", "GR1348941{u20}", "npm_{a36}", "oy2{l43}", "API-{U26}", "sha256~{u43}",
    "pypi-AgEIcHlwaS5vcmc{u150}", "rubygems_{x48}", "sqco_{a59}", "sgp_{x16}_{x40}",
    // Infrastructure, databases and monitoring
    "ops_eyJ{b600}", "CCDB1_{a22}_{a40}", "dapi{x32}", "dp.pt.{a43}", "dp.st.dev.{a43}", "dt0c01.{U24}.{U64}", "essu_{a90}==", "glsa_{a32}_{x8}",
    "glc_eyJ{b130}=", "{a14}.atlasv1.{a67}", "hvs.{u95}", "hvs.{a24}", "mdb_sa_sk_{u40}", "napi_{l64}", "NRAK-{U27}", "pscale_pw_{u43}", "phx_{a43}",
    "pnu_{a36}", "pul-{x40}", "sntryu_{x64}", "sntrys_eyJ{b150}==_{b43}", "sbp_{x40}", "sb_secret_{u31}", "tskey-auth-{a17}-{a33}",
    // Messages, documents and payments
    "p8e-{a32}", "pat{a14}.{x64}", "apify_api_{a36}", "xkeysib-{x64}-{a16}", "CFPAT-{u43}", "MT{a24}.{u6}.{u38}",
    "discord.com/api/webhooks/{d19}/{u68}", "sl.{u140}", "figd_{u40}", "pat-na1-{x8}-{x4}-{x4}-{x4}-{x12}", "lin_api_{a40}", "{x32}-us{d2}",
    "key-{x32}", "sk.eyJ{a80}.{u22}", "EAAM{a190}", "ntn_{d11}{a35}", "secret_{a43}", "PMAK-{x24}-{x34}", "re_{a8}_{a24}", "SG.{u22}.{u43}",
    "shpat_{x32}", "xoxb-{d13}-{d13}-{a24}", "xoxp-{d12}-{d12}-{d13}-{x32}", "xapp-1-A{U10}-{d13}-{x64}",
    "hooks.slack.com/services/T{U10}/B{U10}/{a24}", "sq0atp-{u22}", "EAAA{u60}", "sk_live_51{a97}", "rk_test_{a24}", "whsec_{a32}", "SK{x32}",
    "7012345678:AA{u33}",
    // Standards
    "eyJhbGciOiJIUzI1NiJ9.eyJ{u120}.{u43}", "AGE-SECRET-KEY-1{U58}", "LS0tLS1CRUdJTiBSU0EgUFJJVkFURSBLRVktLS0tLQp{b1200}=",
];

/// These have no format, or none in the table. They are found by their name or not at all.
#[rustfmt::skip]
pub(crate) const WITH_NAME: &[(&str, &str)] = &[
    ("aws_secret_access_key", "{b40}"), ("SecretAccessKey", "{b40}"), ("AWS_SESSION_TOKEN", "IQoJb3JpZ2luX2Vj{b700}=="), ("AccountKey", "{b86}=="),
    ("SharedAccessKey", "{b43}="), ("AZURE_OPENAI_API_KEY", "{x32}"), ("Ocp-Apim-Subscription-Key", "{x32}"), ("AZURE_DEVOPS_EXT_PAT", "{l52}"),
    ("AccessKeySecret", "{a30}"), ("MISTRAL_API_KEY", "{a32}"), ("CO_API_KEY", "{a40}"), ("TOGETHER_API_KEY", "{x64}"), ("WANDB_API_KEY", "{x40}"),
    ("ZHIPUAI_API_KEY", "{x32}.{a16}"), ("CLOUDFLARE_API_TOKEN", "{u40}"), ("HEROKU_API_KEY", "{x8}-{x4}-{x4}-{x4}-{x12}"), ("DD_API_KEY", "{x32}"),
    ("TWILIO_AUTH_TOKEN", "{x32}"), ("VERCEL_TOKEN", "{a24}"), ("OKTA_API_TOKEN", "00{u40}"), ("client_secret", "{u64}"), ("_authToken", "{a36}"),
    ("SECRET_KEY_BASE", "{x128}"), ("POSTGRES_PASSWORD", "{a20}"), ("x-api-key", "{a40}"), ("ADAFRUIT_IO_KEY", "aio_{a28}"),
    ("BASIC_AUTH_PASSWORD", "{a12}"), ("SALESFORCE_ACCESS_TOKEN", "00D{a12}!AQ{u94}"), ("DB_PASSWORD", "{p20}"),
];
