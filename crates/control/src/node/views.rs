//! Sends each connected edge the changes in its region's health, and the mesh's findings about quality.

use std::collections::HashMap;
use std::time::Duration;

use tidegate_health::region::ViewCursor;
use tidegate_runtime::Shutdown;

use crate::health::FleetService;
use crate::sync::publisher::Followers;

/// Edges hear at least this often that what they were told still holds.
const AT_LEAST: Duration = Duration::from_secs(1);

/// Runs until the stop is requested.
pub async fn run(fleet: FleetService, followers: Followers, shutdown: Shutdown) {
    let mut changes = fleet.changes();
    let mut cursors: HashMap<(String, u64), ViewCursor> = HashMap::new();
    loop {
        // Dropping a branch is safe: all edges are looked at again.
        tokio::select! {
            () = shutdown.requested() => return,
            _ = changes.changed() => {}
            () = tokio::time::sleep(AT_LEAST) => {}
        }
        let all = followers.all();
        let mut kept = HashMap::with_capacity(all.len());
        let mut judged: HashMap<String, bool> = HashMap::new();
        let directives = fleet.directives();
        for follower in all {
            directives.iter().for_each(|json| follower.offer_quality(json));
            let introduction = &follower.introduction;
            let judges_it = match judged.get(&introduction.region) {
                Some(judges_it) => *judges_it,
                None => *judged.entry(introduction.region.clone()).or_insert_with_key(|region| fleet.judges(region)),
            };
            // Edges of other regions get this from their own region.
            if !judges_it {
                continue;
            }
            let key = (introduction.edge.clone(), introduction.instance);
            let mut cursor = cursors.remove(&key).unwrap_or_default();
            if let Some(view) = fleet.view(&introduction.edge, &mut cursor) {
                followers.offer_health(&introduction.edge, &view);
            }
            kept.insert(key, cursor);
        }
        // Edges that left are forgotten: an edge that comes back is told everything.
        cursors = kept;
    }
}
