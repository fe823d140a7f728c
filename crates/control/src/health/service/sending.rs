//! Sends health to the region's other nodes, to the regions of guest edges and to the leader. The leader writes it to the log.

use std::time::{Duration, Instant};

use tidegate_consensus::Room;
use tidegate_health::mesh::Disk;
use tidegate_health::region::{Fleet, Forward};
use tidegate_proto::v1::{FleetExchange, RegionDigest};

use super::clients::{Clients, join_all};
use super::{Inner, Leader};

impl Inner {
    /// Tells the neighbours what our edges reported. What a neighbour does not take in time is not sent again, because the next
    /// reports are newer.
    pub(super) async fn exchange(&self, clients: &mut Clients) {
        let exchange = self.fleet.lock().exchange();
        let neighbours = (self.peers.nodes_of)(&self.region);
        clients.keep_only(&neighbours);
        if exchange.reports.is_empty() && exchange.doubts.is_empty() {
            return;
        }
        let calls = neighbours.into_iter().map(|address| {
            let mut client = clients.get(&address, &self.peers.dial);
            let exchange = exchange.clone();
            async move {
                if let Err(status) = client.exchange(exchange).await {
                    tracing::debug!(%address, %status, "exchange health with a neighbour");
                }
            }
        });
        join_all(calls).await;
    }

    /// Passes on what edges of other regions said, and tells them their regions' responses.
    pub(super) async fn pass_on(&self, clients: &mut Clients) {
        let forwards = self.guests.lock().forwards(self.node_id, |region| (self.peers.nodes_of)(region), self.now());
        let calls = forwards.into_iter().map(|Forward { region, host, others, exchange }| {
            let to_host = {
                let mut client = clients.get(&host, &self.peers.dial);
                let exchange = exchange.clone();
                async move { client.exchange(exchange).await }
            };
            // Only the host responds for the guests.
            let without_guests = FleetExchange { guests: Vec::new(), ..exchange };
            let to_others: Vec<_> = others.iter().map(|address| (clients.get(address, &self.peers.dial), without_guests.clone())).collect();
            async move {
                let telling = join_all(to_others.into_iter().filter(|(_, without_guests)| !without_guests.reports.is_empty()).map(
                    |(mut client, without_guests)| async move {
                        if let Err(status) = client.exchange(without_guests).await {
                            tracing::debug!(%status, "pass on what an edge of another region said");
                        }
                    },
                ));
                let (response, ()) = tokio::join!(to_host, telling);
                match response {
                    Ok(response) => {
                        let response = response.into_inner();
                        for view in &response.views {
                            if let Some(news) = &view.view {
                                (self.peers.tell_guest)(&view.edge, news);
                            }
                        }
                        self.guests.lock().heard(&region, &host, response.number);
                    }
                    Err(status) => {
                        tracing::debug!(%region, %host, %status, "ask a region for what its edges here are to know");
                        self.guests.lock().failed(&region, &host, &(self.peers.nodes_of)(&region));
                    }
                }
            }
        });
        join_all(calls).await;
    }

    pub(super) async fn digest(&self, clients: &mut Clients, last: &mut Instant) {
        let agreed = self.peers.published.load();
        let digested = self.fleet.lock().digest(agreed.health(), self.clock.unix_millis(), self.now());
        let Some(digested) = digested.filter(|digested| digested.urgent || last.elapsed() >= Fleet::DIGEST_EVERY) else { return };
        *last = Instant::now();
        match (self.peers.leader)() {
            Leader::Here => self.take_digest(digested.digest),
            Leader::At(address) => {
                let mut client = clients.get(&address, &self.peers.dial);
                match client.digest(digested.digest).await {
                    Ok(response) if response.get_ref().accepted => {}
                    Ok(_) => tracing::debug!(%address, "the node that led does not lead; the next digest goes to who does"),
                    Err(status) => tracing::debug!(%address, %status, "send the region's digest to the leader"),
                }
            }
            Leader::Unknown => {}
        }
    }

    pub(super) fn take_digest(&self, digest: RegionDigest) {
        self.batcher.lock().take(digest);
        self.signals.digested.notify_one();
    }

    /// Writes what waits to the log, if this node leads and the pace allows it. Returns how long to wait before the next call, unless more comes in.
    pub(super) async fn propose(&self) -> Duration {
        if (self.peers.leader)() != Leader::Here {
            self.quality.lock().forget_analysis();
            self.batcher.lock().clear();
            return Fleet::DIGEST_EVERY;
        }
        let agreed = self.peers.published.load();
        let began = self.now();
        let batch = {
            let mut batcher = self.batcher.lock();
            match batcher.wait(agreed.health(), began) {
                None => return Fleet::DIGEST_EVERY,
                Some(wait) if !wait.is_zero() => return wait,
                Some(_now) => {}
            }
            batcher.next(agreed.health())
        };
        let Some(batch) = batch else { return Fleet::DIGEST_EVERY };
        let bytes = prost::Message::encoded_len(&batch);
        match (self.peers.propose)(batch.clone()).await {
            Ok(()) => {
                self.metrics.entries.inc();
                self.metrics.entry_bytes.inc_by(bytes as u64);
            }
            Err(error) => {
                tracing::debug!(%error, "propose a health entry");
                self.batcher.lock().failed(batch);
            }
        }
        let disk = match (self.peers.room)() {
            Room::Plenty => Disk::HasRoom,
            Room::Low | Room::None => Disk::Low,
        };
        self.batcher.lock().record_proposal(began, self.now(), disk);
        Duration::ZERO
    }
}
