use serde_json::json;

use super::*;

fn ann() -> Attributes {
    let ann = json!({
        "id": "u1",
        "externalId": "00uAnn",
        "userName": "Ann+test@Example.org",
        "displayName": "Änn \"and\" [Co]",
        "active": false,
        "name": { "givenName": "Ann" },
        "manager": { "value": "u2" },
        "emails": [{ "type": "work", "value": "ann@example.org", "primary": true }, { "type": "home", "value": "ann@home.example" }],
    });
    ann.as_object().unwrap().clone()
}

#[test]
fn filters_select_users() {
    for (text, expected) in [
        (r#"userName eq "ann+test@example.org""#, true),
        (r#"USERNAME Eq "ANN+TEST@EXAMPLE.ORG""#, true),
        (r#"userName eq "ann@example.org""#, false),
        (r#"urn:ietf:params:scim:schemas:core:2.0:User:userName sw "ann+""#, true),
        (r#"userName ew ".org" and userName co "test""#, true),
        (r#"userName ne "bob""#, true),
        (r#"externalId eq "00uAnn""#, true),
        (r#"externalId eq "00uann""#, false),
        ("externalId eq 00uAnn", true),
        (r#"displayName eq "änn \"and\" [co]""#, true),
        (r#"emails[type eq "work"].value eq "ANN@example.org""#, true),
        (r#"emails[type eq "work"].value eq "ann@home.example""#, false),
        (r#"emails[type eq "home" and value co "home"]"#, true),
        (r#"emails[primary eq "True"]"#, true),
        (r#"emails.value eq "ann@home.example""#, true),
        (r#"emails eq "ann@home.example""#, true),
        (r#"id eq "u1" and manager eq "u2""#, true),
        (r#"id eq "u1" and manager eq "u3""#, false),
        (r#"name.givenName eq "ann""#, true),
        ("active eq false", true),
        ("active eq true", false),
        ("name pr", true),
        ("title pr", false),
        ("title eq null", true),
        ("not (title pr)", true),
        (r#"id eq "u1" or id eq "u2" and title pr"#, true),
        (r#"(id eq "u1" or id eq "u2") and title pr"#, false),
    ] {
        assert_eq!(Filter::parse(ResourceType::User, text).unwrap().matches(&ann(), &|_| false), expected, "{text}");
    }
}

#[test]
fn membership_is_tested_without_a_list_of_members() {
    for (text, expected) in [
        (r#"members eq "u1""#, true),
        (r#"members.value eq "u2""#, false),
        (r#"members[value eq "u2" or value eq "u1"]"#, true),
        (r#"not (members[value eq "u1"])"#, false),
    ] {
        assert_eq!(Filter::parse(ResourceType::Group, text).unwrap().matches(&Attributes::new(), &|id| id == "u1"), expected, "{text}");
    }
    assert!(Filter::parse(ResourceType::Group, r#"members[value ne "u1"]"#).is_err());
}

#[test]
fn only_a_value_that_every_match_has_is_looked_up() {
    for (resource_type, text, expected) in [
        (ResourceType::User, r#"userName eq "a""#, Some(Lookup::Name("a"))),
        (ResourceType::User, r#"active eq true and externalId eq "a""#, Some(Lookup::ExternalId("a"))),
        (ResourceType::User, r#"emails[type eq "work"].value eq "a""#, Some(Lookup::Email("a"))),
        (ResourceType::User, r#"emails.value eq "a""#, Some(Lookup::Email("a"))),
        (ResourceType::User, r#"emails[type eq "work" or value eq "a"]"#, None),
        (ResourceType::User, r#"phoneNumbers eq "a""#, None),
        (ResourceType::User, r#"displayName eq "a""#, None),
        (ResourceType::User, r#"userName ne "a""#, None),
        (ResourceType::User, r#"userName eq "a" or title pr"#, None),
        (ResourceType::Group, r#"displayName eq "a""#, Some(Lookup::Name("a"))),
        (ResourceType::Group, r#"id eq "a" and members eq "b""#, Some(Lookup::Id("a"))),
    ] {
        assert_eq!(Filter::parse(resource_type, text).unwrap().lookup(), expected, "{text}");
    }
}

#[test]
fn a_filter_that_cannot_be_used_says_why() {
    for (text, expected) in [
        ("", "expected an attribute at its end"),
        ("userName", "expected an operator"),
        ("userName eq", "expected a value"),
        (r#"userName eq "ann"#, "expected a JSON string"),
        (r#"userName eq "a" "b""#, "expected `and`, `or` or the end at `\"b\"`"),
        (r#"userName gt "a""#, "`gt` is not one of the operators"),
        (r#"login eq "a""#, "no attribute `login`"),
        (r#"emails[kind eq "a"]"#, "no attribute `kind`"),
        (r#"emails[type eq "a""#, "expected `]`"),
        ("active eq maybe", "`active` must be true or false"),
        ("active co true", "use `eq`"),
        (&"(".repeat(4_000), "more than 32 terms"),
        (&"not ".repeat(1_000), "more than 32 terms"),
        (&"a".repeat(4_097), "longer than 4096 bytes"),
    ] {
        let error = Filter::parse(ResourceType::User, text).unwrap_err();
        assert_eq!(error.error_type, Some(ErrorType::InvalidFilter));
        assert!(error.detail.contains(expected), "{text}: {}", error.detail);
    }
}
