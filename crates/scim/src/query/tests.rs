use super::*;

#[test]
fn a_plus_in_an_address_survives_each_encoding() {
    for query in [
        "filter=userName+eq+%22ann%2Btest%40example.org%22",
        "filter=userName%20eq%20%22ann%2Btest%40example.org%22",
        "aadOptscim062020&Filter=userName%20eq%20%22ann+test@example.org%22",
    ] {
        assert_eq!(Query::of_url(query).unwrap().filter.as_deref(), Some(r#"userName eq "ann+test@example.org""#), "{query}");
    }
}

#[test]
fn pages_start_at_1_and_have_a_limit() {
    for (query, expected) in
        [("", (1, 100)), ("startIndex=101&count=2", (101, 2)), ("startIndex=0&count=-1", (1, 0)), ("count=5000", (1, LARGEST_PAGE))]
    {
        let parsed = Query::of_url(query).unwrap();
        assert_eq!((parsed.start_index, parsed.count), expected, "{query}");
    }
    assert_eq!(Query::of_url("count=many").unwrap_err().detail, "`count` must be an integer.");
    let search = br#"{"filter":"title pr","count":2,"attributes":["id","title"]}"#;
    assert_eq!(Query::of_search(search), Query::of_url("filter=title+pr&count=2&attributes=id,title"));
}

#[test]
fn a_response_has_the_selected_attributes_and_always_its_id() {
    const CORE: &str = "urn:ietf:params:scim:schemas:core:2.0:User";
    const ENTERPRISE: &str = "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User";
    let user = json!({ "id": "u1", "userName": "ann", "emails": [{ "type": "work", "value": "a" }], "department": "R&D" });
    for (query, expected) in [
        ("attributes=USERNAME".to_owned(), json!({ "schemas": [CORE], "id": "u1", "userName": "ann" })),
        ("attributes=emails.value,unknown".to_owned(), json!({ "schemas": [CORE], "id": "u1", "emails": [{ "value": "a" }] })),
        (format!("attributes={ENTERPRISE}"), json!({ "schemas": [CORE, ENTERPRISE], "id": "u1", ENTERPRISE: { "department": "R&D" } })),
        (format!("excludedAttributes=id,emails,{ENTERPRISE}:department"), json!({ "schemas": [CORE], "id": "u1", "userName": "ann" })),
    ] {
        let selection = Query::of_url(&query).unwrap().selection(ResourceType::User);
        assert_eq!(selection.render(user.as_object().unwrap().clone()), expected, "{query}");
    }
}

#[test]
fn members_are_listed_only_if_they_are_selected() {
    for (query, expected) in
        [("", true), ("excludedAttributes=members", false), ("attributes=displayName", false), ("attributes=members.value", true)]
    {
        assert_eq!(Query::of_url(query).unwrap().selection(ResourceType::Group).has_members(), expected, "{query}");
    }
}
