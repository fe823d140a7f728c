//! Tests that the context of a value decides what is masked, and how it is restored.

use serde_json::{Value, json};
use tidegate_guardrails::{Action, Redactor, Scanner};
use tidegate_wire::{Api, ApiTexts, Texts};

use crate::corpus::generate;
use crate::{filtered, masked, rules, rules_of_secrets};

fn made(template: &str) -> String {
    generate(template, &mut fastrand::Rng::with_seed(1))
}

fn private_key() -> String {
    made(&format!("-----BEGIN PRIVATE {0}-----\n{{b64}}\n{{b64}}\n-----END PRIVATE {0}-----", "KEY"))
}

fn texts(api: Api, document: &Value) -> Texts {
    api.response_texts(document.to_string().into()).unwrap().with_other_strings()
}

/// The parts between « and » are masked and no others, also in a stream of single characters.
fn assert_masks_the_marked_parts(templates: &[&str]) {
    let scanner = Scanner::restoring(&rules(Action::Mask)).unwrap();
    for text in templates.iter().map(|template| made(template)) {
        let plain = text.replace(['«', '»'], "");
        let masked = masked(&scanner, &plain);
        let mut kept = masked.split("TG_");
        let kept: Vec<_> = kept.next().into_iter().chain(kept.map(|rest| &rest[rest.find('_').unwrap() + 13..])).collect();
        assert_eq!(kept, text.split(['«', '»']).step_by(2).collect::<Vec<_>>());
        let deltas: Vec<_> = plain.split_inclusive(|_| true).collect();
        assert_eq!(filtered(&scanner, &mut Redactor::new([1; 32]), Api::Chat, false, &deltas).0.concat(), masked);
    }
}

#[test]
fn exactly_the_marked_part_is_masked() {
    assert_masks_the_marked_parts(&[
        "Write to «sean.o'brien@corp.example».",
        "'«jürgen.müller@bücher.example»', f'«ann@example.com»'",
        "«иван@пример.рф», 请发给«ann@example.com»谢谢",
        r#""Ann \u003c«ann@example.com»\u003e\n«bob@example.com»\n@pytest.fixture\n+@app.route""#,
        "\x1b[1;32m«ann@example.com»\x1b[0m \x1b[31m«4111 1111 1111 1111»\x1b[m mailto%3A«ann@example.com»",
        "DB_PASSWORD=«{a6}#{a4}&{a3}%z@{a6}» ?token=«{a20}»&page=2 https://oauth2:«{a20}»@git.example/a",
        "postgres://app:«{a14}»@db.example.com/app postgres://app:«hunter2@db.example.com»/app",
        "curl -H 'Authorization: Bearer «{a32}»' --token «{x40}».",
        "const API_KEY: &str = \"«{a32}»\"; set(\"secret\", \"«{a24}»\"); my password is «{a18}»",
        "https://a.blob.example/c?sv=2024&sig=«{a20}%2B{a22}%3D»&se=1",
        "aws_access_key_id = «AKIA{U16}»\naws_secret_access_key = «/{b39}»\n",
        "| client_secret | «{a32}» |",
        "$ base64 key.pem\n«LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0t{b40}\n{b76}\n{b22}==»\ndone",
        r"«LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0t{b28}\n{b64}\n{b64}»\n$ ls",
        "https://api.telegram.org/bot{d10}:«AA{u33}»/getMe",
        "«-----BEGIN PRIVATE KEY-----\n{b64}\n{b64}»\n\nWhy does my service refuse this file? Its hash is {x64}.",
        "«-----BEGIN PRIVATE KEY-----\n{b64}»\nand this is the code that reads it: strip(\"-----END PRIVATE KEY-----\")",
        "«-----BEGIN PRIVATE KEY-----\n{b64}\n[the tool has left out 20 lines of the output]\n{b40}\n-----END PRIVATE KEY-----» ok",
        "«-----BEGIN PRIVATE KEY-----\n{b64}»\n-----BEGIN CERTIFICATE-----\n{b64}\n-----END CERTIFICATE-----",
    ]);
}

#[test]
fn the_secret_of_an_aws_key_is_found_next_to_its_id() {
    assert_masks_the_marked_parts(&[
        "Access key ID,Secret access key\r\n«AKIA{U16}»,«{b40}»\r\n",
        "CREDENTIALS\t«ASIA{U16}»\t2026-01-01T00:00:00+00:00\t«{b40}»\t«{b300}==»\n",
        r#"new BasicAWSCredentials("«AKIA{U16}»", "«/{b38}+»"); "«AKIA{U16}»\n«{a20}\/{a19}»\n""#,
        "s3://«AKIA{U16}»:«{a20}%2F{a19}»@bucket",
        "connect('«{b40}»', '«AKIA{U16}»')",
        "AWS Secret Access Key [None]: «{b40}»\nAWS Secret Access Key [****************Qx7b]: «{b40}»",
        "«AKIA{U16}» was added in {x40} with {a41}",
        "AKIA{U9}EXAMPLE,{a40} https://b.example/a?AWSAccessKeyId=AKIA{U16}&versionId={a40}",
    ]);
}

#[test]
fn a_password_with_symbols_is_masked_whole() {
    assert_masks_the_marked_parts(&[
        "SECRET_KEY = '«django-insecure-{l7}({l5}&k={l9}){l4}@x.{l8}#{l9}=»'",
        "SECRET_KEY=«{l12}&k={l9}){l14}@{l12}»\nDEBUG=1",
        "DB_PASSWORD=\"«x9$Kq!7v#Lm2@Zr8&Tb4^Wn6»\" \"password\":\"«({a5}'{a4}<{a6}?»\",",
        "DB_PASSWORD=«{a17}({a3};{a3},{a9}»\npassword: «]{a6}|{a5}:{a7}»\n",
        "APP_KEY=base64:«{b43}=»",
        "curl -u admin:«{a24}» --user 'ci-bot:«{a9}({a4};{a7}»' https://a.example; mysql -uroot -p«{a24}» shop",
        "export API_KEY=«{a24}»;make (token: «{a24}»), Pwd=«{a24}»;Uid=x7Y",
    ]);
}

#[test]
fn a_color_code_within_a_token_or_its_name_hides_nothing() {
    let grep = |text: &str| text.replace('<', "\x1b[01;31m\x1b[K").replace('>', "\x1b[m\x1b[K");
    let templates = [
        "<«ghp_>{a36}» <«g>hp_{a36}» «sk-<ant>-api03-{u40}<{a4}>{u40}»",
        "<«AKIA>{U16}»,«{b40}»",
        "<«AKIA{U16}»><«AKIA{U16}»>",
        "DB_<PASS>WORD=«{a8}<{a4}>{a8}» APP_<KEY>=«{a20}»",
        "<sk->your-key-goes-here-and-nowhere-else",
    ];
    for template in templates.map(grep) {
        assert_masks_the_marked_parts(&[&template, &template.replace('\x1b', r"\u001b")]);
    }
    let scanner = Scanner::new(&rules(Action::Mask)).unwrap();
    assert_eq!(masked(&scanner, &made(&grep("ghp_<{a36}"))), masked(&scanner, &made("ghp_{a36}")));
}

#[test]
fn one_json_field_tells_the_secret_in_another() {
    let scanner = Scanner::restoring(&rules_of_secrets(Action::Mask)).unwrap();
    let secret = made("{b40}");
    let password = made("({a6};{a5}'{a7}");
    let id = made("{x32}");
    let key_id = made("AKIA{U16}");
    for (arguments, hidden) in [
        (json!([{ "name": "DB_PASSWORD", "value": secret }, { "name": "BUILD", "value": id }]), &secret),
        (json!([{ "Name": "/prod/db/password", "Type": "SecureString", "Value": password }, { "Value": id }]), &password),
        (json!([{ "ParameterKey": "ApiKey", "ParameterValue": secret }, { "name": "token" }, { "name": "a", "value": id }]), &secret),
        (json!([{ "secret": { "value": secret } }, { "secret": 1, "value": id }]), &secret),
        (json!({ "rows": [[key_id, "2026-01-01", secret, id]] }), &secret),
    ] {
        let arguments = arguments.to_string();
        let mut whole = texts(Api::Chat, &json!({ "choices": [{ "message": { "function_call": { "arguments": arguments } } }] }));
        Redactor::new([1; 32]).edit_all(&scanner, &mut whole);
        let deltas: Vec<_> = arguments.split_inclusive(|_| true).collect();
        let streamed = filtered(&scanner, &mut Redactor::new([1; 32]), Api::Chat, true, &deltas).0.concat();
        assert!(!streamed.contains(hidden) && streamed.contains(&id), "{streamed}");
        assert_eq!(whole.finish(), json!({ "choices": [{ "message": { "function_call": { "arguments": streamed } } }] }).to_string());
    }
}

#[test]
fn examples_names_and_ids_are_no_secrets() {
    let scanner = Scanner::new(&rules_of_secrets(Action::Mask)).unwrap();
    for template in [
        "OPENAI_API_KEY=sk-YOUR_OPENAI_API_KEY_HERE sk-proj-your-key-goes-here-2026 sk-ant-api03-REPLACE_WITH_YOUR_KEY",
        "ghp_xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx xoxb-your-bot-token-here sk_test_XXXXXXXXXXXXXXXXXXXXXXXX sk-000000000000000000000000",
        "id = AKIA{U9}EXAMPLE\nsecret = {b30}EXAMPLEKEY\ntoken = abcdef1234567890abcdef",
        "class=\"sk-circle-bounce-delay-2\" task-{x32} risk-{a24}",
        "api_key = settings.OPENAI_API_KEY_V2; password = readPasswordFromUtf8File; secret: projects/12/secrets/database/versions/3",
        "\"NextToken\": \"{b60}\", \"nextPageToken\": \"{u40}\", \"key\": \"{x32}\", STRIPE_PUBLIC_KEY={a32} commit {x40} sha512-{b86}==",
        "https://b.example/a?X-Amz-Credential=ASIA{U16}%2F20260101&X-Amz-Security-Token={a90}&X-Amz-Signature={x64}",
        "EC_KEY *d2i_EC_PUBKEY_fp(FILE *fp); arn:aws:secretsmanager:eu-west-1:1:secret:MyDatabaseSecret-a1b2c3 Sig = {x64} GrantToken: {a40}",
        "e.token=t&&t.Xq*n.yZ!==r.Qk&&i.jW redis://u:%23%40%3C%3E%24@localhost",
        "checksum/secret: {x64}\nchecksum/db-password: \"{x64}\"\n\"token\": \"0x{x40}\" passwd_1%3a4.13.1+dfsg1-0+deb12u1_amd64.deb",
        "TOKEN = '[A-Za-z0-9_]+[a-f0-9]*' password: ENC[AES256_GCM,data:{a32},iv:x] \"auth\": \"https://a.example/{a30}?b\"",
        "token = b64decode(s3Obj[0].x5c) API_KEY=$(cat<k8s/v1b2/x509.b64) \"auth\": \"x7Yq:TG_APIKEY_3F9A0C71B2E4\"",
        "postgres://user:password@localhost postgres://user:$DB_PASS_2X@localhost API_KEY=TG_APIKEY_3F9A0C71B2E4",
        "-----BEGIN PRIVATE KEY-----\n...\n-----END PRIVATE KEY-----\n-----BEGIN PUBLIC KEY-----\n{b64}\n-----END PUBLIC KEY-----",
    ] {
        assert_eq!(masked(&scanner, &made(template)), made(template));
    }
}

#[test]
fn the_name_of_a_json_field_tells_a_secret_also_in_a_stream() {
    let scanner = Scanner::restoring(&rules_of_secrets(Action::Mask)).unwrap();
    let secret = made("{b40}");
    let id = made("{x40}");
    let arguments = format!(r#"{{"SecretAccessKey": "{secret}", "token": null, "id": "{id}", "all": ["token", "{id}"]}}"#);
    let mut whole = texts(Api::Chat, &json!({ "choices": [{ "message": { "function_call": { "arguments": arguments } } }] }));
    Redactor::new([1; 32]).edit_all(&scanner, &mut whole);
    let deltas: Vec<_> = arguments.split_inclusive(|_| true).collect();
    let streamed = filtered(&scanner, &mut Redactor::new([1; 32]), Api::Chat, true, &deltas).0.concat();
    for out in [String::from_utf8(whole.finish().into()).unwrap(), streamed] {
        assert!(!out.contains(&secret) && out.matches(&id).count() == 2, "{out}");
    }
}

#[test]
fn a_value_that_only_its_name_tells_is_masked_in_the_whole_request() {
    let scanner = Scanner::new(&rules_of_secrets(Action::Mask)).unwrap();
    let secret = made("{a24}");
    let parts = [format!("mysql -p{secret}"), format!("DB_PASSWORD={secret}")].map(|text| json!({ "text": text }));
    let mut whole = texts(Api::Messages, &json!({ "content": parts }));
    Redactor::new([1; 32]).edit_all(&scanner, &mut whole);
    let placeholder = masked(&scanner, &format!("token {secret}")).split_off(6);
    assert_eq!(whole.finish(), json!({ "content": parts }).to_string().replace(&secret, &placeholder));
}

#[test]
fn the_signature_of_a_url_passes_only_where_the_provider_fetches_it() {
    let scanner = Scanner::new(&rules_of_secrets(Action::Block)).unwrap();
    let blocks = |part: Value| {
        let mut redactor = Redactor::new([1; 32]);
        redactor.edit_all(&scanner, &mut texts(Api::Chat, &json!({ "choices": [{ "message": { "content": [part] } }] })));
        redactor.blocked().is_some()
    };
    for url in ["https://a.example/a.png?sv=1&sig={a43}%3D", "https://a.example/a.png?token=eyJhbGciOiJIUzI1NiJ9.eyJ{u60}.{u43}"].map(made)
    {
        assert!(!blocks(json!({ "image_url": { "url": url } })) && !blocks(json!({ "source": { "url": url } })), "{url}");
        assert!(blocks(json!({ "text": url })) && blocks(json!({ "link": { "url": url } })), "{url}");
    }
    assert!(blocks(json!({ "image_url": { "url": made("https://a.example/a.png?token=ghp_{a36}") } })));
}

#[test]
fn a_restored_key_fits_the_syntax_around_it() {
    let scanner = Scanner::restoring(&rules(Action::Mask)).unwrap();
    let key = private_key();
    let quoted = key.replace('\n', r"\n");
    let indented = key.replace('\n', "\n  ");
    let literals = key.replace('\n', "\\n\"\n    \"");
    let in_json = json!(literals).to_string().trim_matches('"').to_owned();
    let long = format!("{{\n  \"note\": \"a \\\"{}@@\"}}", "word ".repeat(60));
    for (sent, written, expected) in [
        (&key, r#"{"key": "@@"}"#, &quoted),
        (&key, &long, &quoted),
        (&literals, "KEY = (\n    \"@@\"\n)", &literals),
        (&literals, r#"{"file": "KEY = (\"@@\")", "key": "@@"}"#, &in_json),
        (&quoted, r#"{"key": "@@"}"#, &quoted),
        (&key, "key = \"@@\"", &quoted),
        (&key, "key: |\n  @@\nnext: 1", &indented),
        (&indented, "key: |\n  @@\nnext: 1", &indented),
        (&key, "KEY=\"@@\"; echo \"@@\"", &key),
        (&key, "{\"a\": \"b\"} is for\n@@", &key),
    ] {
        let mut redactor = Redactor::new([1; 32]);
        let response = written.replace("@@", &redactor.edit(&scanner, sent, 0).unwrap());
        redactor.turn_to_response();
        let deltas: Vec<_> = response.split_inclusive(|_| true).collect();
        assert_eq!(filtered(&scanner, &mut redactor.clone(), Api::Chat, false, &deltas).0.concat(), written.replace("@@", expected));
        assert_eq!(redactor.edit(&scanner, &response, 0).unwrap(), written.replace("@@", expected));
    }
}

#[test]
fn an_address_with_escaped_letters_is_the_same_address() {
    let scanner = Scanner::new(&rules(Action::Mask)).unwrap();
    assert_eq!(masked(&scanner, r"j\u00fcrgen@b\u00fccher.example"), masked(&scanner, "jürgen@bücher.example"));
}

#[test]
fn the_place_of_a_blocked_value_has_no_part_of_it() {
    let scanner = Scanner::new(&rules(Action::Block)).unwrap();
    let secret = made("ghp_{a36}");
    for (message, place) in [
        (json!({ "content": [{ "text": "a" }, { "text": format!("a\nb\n{secret}") }] }), "line 3 of `choices[1].message.content[1].text`"),
        (json!({ "function_call": { "arguments": json!({ &secret: 1 }).to_string() } }), "`choices[1].message.function_call.arguments`"),
        (json!({ &secret: ["a", "b", secret] }), "`choices[1].message.*[2]`"),
    ] {
        let mut redactor = Redactor::new([1; 32]);
        redactor.edit_all(&scanner, &mut texts(Api::Chat, &json!({ "choices": [{}, { "message": message }] })));
        assert_eq!(redactor.blocked_place(), Some(place));
    }
}

/// The detectors index bytes next to characters of any width, and read escapes that may be cut off.
#[test]
fn any_mix_of_fragments_gives_the_same_text_in_a_stream() {
    let scanner = Scanner::restoring(&rules(Action::Mask)).unwrap();
    let fragments = concat!(
        "-----BEGIN PRIVATE KEY-----|-----END PRIVATE KEY-----|BEGIN|Private-Lines|{b40}|{a20}|{x32}|{U16}|sk-|AKIA|eyJ|.eyJ|-us1|token|=|: | |\n|",
        "\\|\\n|\\u00|fc|%|2B|\x1b[|1;3|m|ü|语|’|'|\"|@|a.de|://|u:|.|-|+49 |4111 1111 |(|TG_EMAIL_|ab|",
        "A_KEY=|AKIA{U16}|{s9}|,|;|\x1b[m|\\u001b[K| -u a:|mysql -p"
    );
    let fragments: Vec<_> = fragments.split('|').collect();
    for seed in 0..1500 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let template: String = (0..rng.usize(1..20)).map(|_| fragments[rng.usize(..fragments.len())]).collect();
        let text = generate(&template, &mut rng);
        let deltas: Vec<_> = text.split_inclusive(|_| rng.u8(..12) == 0).collect();
        let streamed = filtered(&scanner, &mut Redactor::new([1; 32]), Api::Chat, false, &deltas).0.concat();
        assert_eq!(streamed, masked(&scanner, &text), "seed {seed}: {deltas:?}");
    }
}
