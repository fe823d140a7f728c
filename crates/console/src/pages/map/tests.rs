use serde_json::json;
use tidegate_admin::api::{ClusterCheck, ClusterStatus, LinkStatus};
use tidegate_admin::read::{Health, RedisUse};
use tidegate_routing::EndpointSpec;

use super::mesh::Condition;
use super::*;
use crate::control_plane::ControlPlane;
use crate::params::Link;
use crate::reader::Survey;
use crate::tests::fixture::catalog_of;

/// Regions with one control node each, whose edges call every provider. The first has the leader.
struct World {
    providers: Vec<String>,
    survey: Parts,
    cluster: ClusterStatus,
}

struct Parts {
    health: Health,
    edges: tidegate_admin::api::EdgeList,
    recent: tidegate_admin::read::FailureList,
}

fn read<T: serde::de::DeserializeOwned>(value: serde_json::Value) -> T {
    serde_json::from_value(value).unwrap()
}

impl World {
    fn new(regions: &[&str], edges: u32, providers: usize) -> Self {
        let providers: Vec<String> = (1..=providers).map(|number| format!("vendor-{number:02}")).collect();
        let mut survey = Parts { health: Health::default(), edges: Default::default(), recent: Default::default() };
        let mut cluster: ClusterStatus = read(json!({ "leader": 1 }));
        for (at, region) in (0_u64..).zip(regions) {
            let name = (*region).to_owned();
            cluster
                .members
                .push(read(json!({ "name": format!("control-{region}"), "region": region, "voter": at < 7, "leader": at == 0 })));
            for other in regions.iter().filter(|other| region < *other) {
                cluster
                    .links
                    .push(read(json!({ "regions": [region, other], "state": "up", "round_trip_ms": 20 + 7 * cluster.links.len() })));
            }
            survey
                .edges
                .edges
                .extend((1..=edges).map(|number| read(json!({ "name": format!("edge-{region}-{number}"), "region": region }))));
            survey.recent.edges += edges;
            survey.recent.edges_by_region.insert(name.clone(), edges);
            survey.recent.redis_by_region.insert(name.clone(), RedisUse { edges, failing: 0 });
            for (number, provider) in (1..).zip(&providers) {
                let row = json!({ "endpoint": provider, "region": region, "state": "up", "first_token_p50_ms": 90 * number + at });
                survey.health.table.rows.push(read(row));
                survey.recent.attempts.entry(name.clone()).or_default().insert(provider.clone(), 30_000 / (number * number));
            }
        }
        Self { providers, survey, cluster }
    }

    fn small() -> Self {
        Self::new(&["ap", "eu", "us"], 2, 2)
    }

    fn set_state(&mut self, provider: &str, region: &str, state: &str) {
        let mut rows = self.survey.health.table.rows.iter_mut();
        rows.find(|row| row.endpoint == provider && row.region == region).unwrap().state = read(state.into());
    }

    fn lose_edge(&mut self, name: &str) {
        let edges = &mut self.survey.edges;
        edges.lost.extend(edges.edges.extract_if(.., |edge| edge.name == name));
    }

    /// Its edges followed its own node.
    fn cut_off(&mut self, region: &str) {
        self.stop_node(region);
        self.survey.edges.edges.retain(|edge| edge.region != region);
        self.survey.recent.edges -= self.survey.recent.edges_by_region.remove(region).unwrap();
    }

    fn stop_node(&mut self, region: &str) {
        self.cluster.members.iter_mut().find(|member| member.region == region).unwrap().responds = Some(false);
        for link in self.cluster.links.iter_mut().filter(|link| link.regions.iter().any(|end| end == region)) {
            (link.state, link.round_trip_ms) = (LinkStatus::Down, None);
        }
    }

    fn cut_link(&mut self, name: &str, via: &str) {
        let link = self.cluster.links.iter_mut().find(|link| link.name() == name).unwrap();
        (link.state, link.via) = (LinkStatus::Cut, Some(via.to_owned()));
    }

    fn break_egress(&mut self, region: &str) {
        let fault = json!({ "cause": "our_network", "evidence": "The proxy does not respond.", "providers": ["vendor-01"] });
        self.survey.health.table.regions.push(read(json!({ "region": region, "state": "withdrawn", "fault": fault })));
        let unreachable =
            |provider| read(json!({ "provider": provider, "region": region, "state": "unreachable", "reason": "", "edges": 1 }));
        self.survey.recent.unusable.extend(self.providers.iter().map(unreachable));
    }

    fn survey(&self) -> Survey {
        let Parts { health, edges, recent } = &self.survey;
        let mut plane = ControlPlane { cluster: self.cluster.clone(), edges: edges.clone(), ..ControlPlane::default() };
        plane.cluster.locate_silence(&edges.edges.iter().map(|edge| &*edge.region).collect());
        Survey { health: health.clone().into(), plane: Some(plane.into()), recent: recent.clone().into() }
    }

    fn mesh(&self) -> Mesh {
        let catalog = catalog_of(self.providers.iter().map(|slug| (EndpointSpec::new(&**slug, &**slug, "x/m"), 1)).collect(), Vec::new());
        let survey = self.survey();
        Mesh::of(&catalog, &survey, &regions::all(&survey.health, &[], &survey.recent), survey.plane.as_deref())
    }

    fn faults(&self) -> Vec<String> {
        let Survey { health, plane, recent } = self.survey();
        let of_gateway = gateway_faults::all(plane.as_deref(), &regions::all(&health, &[], &recent), &recent);
        faults::of(&self.mesh(), of_gateway, &[], &recent.waiting).into_iter().map(|fault| fault.message).collect()
    }
}

#[test]
fn each_fault_is_told_once_and_where_it_is() {
    type Case = (fn(&mut World), &'static [&'static str]);
    let cases: [Case; 10] = [
        (|_| {}, &[]),
        (|world| world.set_state("vendor-02", "us", "down"), &["VENDOR-02 is down in us."]),
        (|world| world.lose_edge("edge-eu-2"), &["Edges that have disconnected without notice in eu: edge-eu-2."]),
        (|world| world.survey.recent.waiting = one_waiting(), &["1 request has waited 361 s for Kelpforge."]),
        (
            |world| world.survey.recent.redis_by_region.get_mut("us").unwrap().failing = 1,
            &["Redis does not respond in us, for 1 of 2 edges. Limits are counted in memory, and API keys that fail closed are rejected."],
        ),
        (
            |world| world.cluster.check = Some(ClusterCheck { problems: vec!["no quorum".to_owned()], ..ClusterCheck::default() }),
            &["No quorum."],
        ),
        (
            |world| world.cut_off("us"),
            &["No control node or edge of us responds, so its state is unknown. Its edges may still serve. Either it is cut off, or \
               `control-us` must be started."],
        ),
        (
            |world| world.stop_node("ap"),
            &[
                "Control node `control-ap` does not respond in ap. Check its process and its disk.",
                "Without a control node, the states of providers are unknown in ap.",
            ],
        ),
        (|world| world.survey.edges.edges.retain(|edge| edge.region != "us"), &["No edge is connected in us."]),
        (
            |world| world.break_egress("eu"),
            &[
                "Our network fails in eu: vendor-01 cannot be reached. The proxy does not respond.",
                "eu asks the load balancer to send its clients to another region.",
            ],
        ),
    ];
    for (fault, expected) in cases {
        let mut world = World::small();
        fault(&mut world);
        assert_eq!(world.faults(), expected);
    }
}

#[test]
fn traffic_is_what_edges_report_and_none_is_claimed_of_a_region_without_contact() {
    let mut world = World::small();
    // Without a control node of its own, a region has no states.
    world.survey.health.table.rows.retain(|row| row.region != "eu");
    world.cut_off("us");
    let mesh = world.mesh();
    let routes: Vec<_> = mesh.providers[1].routes.iter().map(|route| (&*route.region, route.words().1, route.per_second)).collect();
    assert_eq!(routes, [("ap", "Up".to_owned(), 750.0), ("eu", "Unknown".to_owned(), 750.0)]);
    assert_eq!(mesh.region("us").unwrap().condition, Condition::NoContact);
}

#[test]
fn a_region_with_only_control_nodes_is_no_fault_unless_it_has_lost_its_edges() {
    let mut world = World::small();
    world.cluster.members.push(read(json!({ "name": "witness", "region": "za", "voter": true })));
    assert_eq!((world.mesh().region("za").unwrap().condition, world.faults().len()), (Condition::Witness, 0));
    world.lose_edge("edge-us-1");
    world.lose_edge("edge-us-2");
    assert_eq!(world.mesh().region("us").unwrap().condition, Condition::Silent);
}

fn large() -> World {
    let regions = [
        "ap-northeast-1",
        "ap-south-1",
        "ap-southeast-2",
        "ca-central-1",
        "eu-central-1",
        "eu-west-1",
        "me-central-1",
        "sa-east-1",
        "us-east-1",
        "us-west-2",
    ];
    let mut world = World::new(&regions, 10, 30);
    world.cluster.members.iter_mut().for_each(|member| member.leader = member.region == "eu-central-1");
    world.set_state("vendor-29", "us-west-2", "down");
    world.set_state("vendor-02", "ap-south-1", "degraded");
    world.lose_edge("edge-us-east-1-7");
    world.cut_off("me-central-1");
    world.cut_link("ap-south-1/sa-east-1", "eu-west-1");
    world.break_egress("ca-central-1");
    world
}

#[test]
fn a_large_mesh_shows_one_region_its_busiest_providers_and_every_fault() {
    let mesh = large().mesh();
    let selection = Selection::new(&mesh, None, false);
    assert_eq!((selection.region, selection.links.len(), selection.folded.len()), (Some("eu-central-1"), 9 + 1, 20));
    let (last, routes) = selection.providers.last().unwrap();
    let regions: Vec<_> = routes.iter().map(|route| &*route.region).collect();
    assert_eq!((&*last.slug, regions), ("vendor-29", vec!["ca-central-1", "eu-central-1", "us-west-2"]));
    assert_eq!(Selection::new(&mesh, Some("sa-east-1"), true).providers.len(), 30);
}

/// The browser's tests look at these pictures. `TIDEGATE_UPDATE_GOLDEN=1 cargo test -p tidegate-console` writes them anew.
#[test]
fn the_pictures_for_the_browser_are_up_to_date() {
    for (name, world) in [("large", large()), ("one-region", World::new(&["eu"], 100, 3))] {
        let mesh = world.mesh();
        let links = boxes::Links { to: &|path| Link::new(path.to_owned()), here: Link::new("/map".to_owned()) };
        let picture = picture::draw(&mesh, &Selection::new(&mesh, None, false), &links).into_string().replace("</a>", "</a>\n") + "\n";
        let path = format!("{}/../testkit/conformance/console/maps/{name}.html", env!("CARGO_MANIFEST_DIR"));
        if std::env::var_os("TIDEGATE_UPDATE_GOLDEN").is_some() {
            std::fs::write(&path, &picture).unwrap();
        }
        assert!(std::fs::read_to_string(&path).unwrap() == picture, "{path} is out of date");
    }
}

fn one_waiting() -> tidegate_admin::read::WaitingRequests {
    let (id, region, model) = Default::default();
    let provider = "Kelpforge".to_owned();
    let request = tidegate_admin::read::WaitingRequest { id, region, model, provider, waited_ms: 361_000, in_stream: false };
    tidegate_admin::read::WaitingRequests::of(vec![request])
}
