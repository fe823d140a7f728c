//! The gRPC service that other control nodes call.

use tidegate_proto::v1::{FleetExchange, FleetExchanged, QualityReport, RegionDigest, RegionDigested, fleet_server};
use tidegate_runtime::mesh::{Peer, Role};
use tonic::{Request, Response, Status};

use super::{FleetService, Leader};

/// The caller must be a control node, where callers have certificates.
fn from_control<T>(request: &Request<T>) -> Result<(), Status> {
    match request.extensions().get::<Peer>() {
        Some(Peer { name: Some(name), .. }) if name.role() != Role::Control => {
            Err(Status::permission_denied(format!("{name} is not a control node")))
        }
        Some(_) | None => Ok(()),
    }
}

#[tonic::async_trait]
impl fleet_server::Fleet for FleetService {
    async fn exchange(&self, request: Request<FleetExchange>) -> Result<Response<FleetExchanged>, Status> {
        from_control(&request)?;
        let now = self.inner.now();
        let exchange = request.into_inner();
        let hosts = !exchange.guests.is_empty();
        let has_timed_out = exchange.reports.iter().any(|report| !report.timed_out.is_empty());
        let mut fleet = self.inner.fleet.lock();
        let response = if hosts {
            fleet.host(exchange, self.inner.clock.unix_millis(), now)
        } else {
            fleet.take_exchange(&exchange, now);
            FleetExchanged::default()
        };
        self.inner.announce(has_timed_out);
        Ok(Response::new(response))
    }

    async fn quality(&self, request: Request<QualityReport>) -> Result<Response<RegionDigested>, Status> {
        from_control(&request)?;
        let accepted = (self.inner.peers.leader)() == Leader::Here;
        if accepted {
            self.inner.take_quality(&request.get_ref().json);
        }
        Ok(Response::new(RegionDigested { accepted }))
    }

    async fn digest(&self, request: Request<RegionDigest>) -> Result<Response<RegionDigested>, Status> {
        from_control(&request)?;
        let accepted = (self.inner.peers.leader)() == Leader::Here;
        if accepted {
            self.inner.take_digest(request.into_inner());
        }
        Ok(Response::new(RegionDigested { accepted }))
    }
}
