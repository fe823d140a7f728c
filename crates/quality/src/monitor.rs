//! Decides from samples which endpoints fail a check.
//!
//! A finding takes two steps. A CUSUM shows that an endpoint fails more often than the baseline of the same tenants' requests. Then the samples of
//! its peers must show that they have not changed in the same time. Each tenant has its own test, which moves only its own traffic. The shared
//! test needs several workspaces. `docs/internals/quality-detection.md` has the rules and their measured error rates.

mod cusum;
mod stratum;

use std::collections::{BTreeMap, HashMap};

use self::cusum::{Counts, Recovery, Scope, Test, Trial, odds_ratio};
use self::stratum::Stratum;
use crate::finding::{Example, Finding, id_of};
use crate::hash;
use crate::sample::{Check, Sample, TurnKind};

/// The tests of all endpoints.
#[derive(Debug, Default)]
pub struct Monitor {
    strata: HashMap<(Group, u64), Stratum>,
    /// With the endpoint of each.
    shared: HashMap<Group, Vec<(u64, Test)>>,
    findings: Findings,
    /// The conversations that were counted in this window, and in the one before.
    counted: [HashMap<u64, Weight>; 2],
    window_ms: u64,
}

/// Model, subject, and whether the requests are pinned.
type Group = (u64, Subject, bool);
/// What is tested. Only the checks of responses tell kinds of turns apart.
type Subject = (Check, TurnKind);

/// What a conversation has added to one test.
#[derive(Debug, Clone, Copy, Default)]
struct Weight {
    samples: u8,
    has_failed: bool,
}

#[derive(Debug, Default)]
struct Findings {
    open: BTreeMap<u64, Open>,
    ended: Vec<Finding>,
    /// Counts up with each change of `open`.
    version: u64,
}

#[derive(Debug)]
struct Open {
    finding: Finding,
    recovery: Recovery,
    /// Samples of the endpoint since it was suspected, and the time of the last.
    waited: u32,
    last_ms: u64,
}

/// One sample in one test.
#[derive(Clone, Copy)]
struct Step<'a> {
    id: u64,
    sample: &'a Sample,
    subject: Subject,
    scope: Scope,
    trial: Trial,
    baseline: f64,
    /// The baseline rests on more than the prior.
    has_history: bool,
    now_ms: u64,
}

/// What a step means for the samples of its test.
enum Samples {
    /// These are ordinary.
    Released(Counts),
    /// The peers have changed as well.
    Explained,
}

impl Monitor {
    /// Takes a sample. Returns whether its response is within the weight that a conversation may have.
    pub fn observe(&mut self, sample: &Sample, now_ms: u64) -> bool {
        if let Some(is_hit) = sample.cache_hit.filter(|_| self.is_new(sample, Check::Cache)) {
            self.test(sample, (Check::Cache, TurnKind::default()), now_ms, |_| Some(!is_hit));
        }
        let Some(response) = sample.response else { return false };
        let has_failed = response.defect.is_some();
        // The endpoint is left out, so that one with more of a conversation's turns gets no other choice of them.
        let before = self.weigh([sample.model, response.check as u64, sample.kind.number(), sample.conversation.into()], has_failed);
        if before.samples >= MAX_WEIGHT {
            return false;
        }
        // The failures of one conversation have one cause.
        if !before.has_failed && !self.findings.has_wider(sample, response.check) {
            self.test(sample, (response.check, sample.kind), now_ms, |_| Some(has_failed));
        }
        // A fault of all turns is found sooner in one test than in one for each kind.
        let is_first = self.weigh([sample.model, response.check as u64, u64::MAX, sample.conversation.into()], false).samples == 0;
        if is_first && !sample.kind.is_default() {
            self.test(sample, (response.check, TurnKind::default()), now_ms, |_| Some(has_failed));
        }
        // Tokens per byte change with the workload, which only peers can show.
        if sample.is_pinned || !self.is_new(sample, Check::InputTokens) {
            return true;
        }
        for (check, ratio) in [(Check::InputTokens, sample.input_ratio), (Check::OutputTokens, sample.output_ratio)] {
            let Some(ratio) = ratio.map(f64::from).filter(|ratio| ratio.is_normal() && *ratio > 0.0) else { continue };
            let subject = (check, TurnKind::default());
            let is_open = self.findings.concern(sample.endpoint, subject, hash::of_text(&sample.tenant), sample.is_pinned);
            self.test(sample, subject, now_ms, |stratum| {
                if !is_open {
                    stratum.track(sample.endpoint).learn_ratio(ratio);
                }
                stratum.is_inflated(ratio)
            });
        }
        true
    }

    /// Forgets what is old.
    pub fn expire(&mut self, now_ms: u64) {
        if now_ms.saturating_sub(self.window_ms) >= WINDOW_MS || self.counted[0].len() >= MAX_COUNTED {
            self.counted = [HashMap::new(), std::mem::take(&mut self.counted[0])];
            self.window_ms = now_ms;
            let kept_ms = if self.strata.len() >= MAX_STRATA { HOUR_MS } else { 7 * 24 * HOUR_MS };
            self.strata.retain(|_, stratum| now_ms.saturating_sub(stratum.last_ms) < kept_ms);
        }
        let is_over = |open: &Open| {
            let idle = now_ms.saturating_sub(open.last_ms);
            let age = now_ms.saturating_sub(open.finding.since_ms);
            idle >= if open.finding.is_confirmed { 6 * HOUR_MS } else { HOUR_MS } || (open.finding.is_pinned && age >= 24 * HOUR_MS)
        };
        let over: Vec<u64> = self.findings.open.iter().filter(|(_, open)| is_over(open)).map(|(id, _)| *id).collect();
        for id in over {
            if let Some(finding) = self.findings.close(id, now_ms) {
                self.start_again(&finding);
            }
        }
    }

    /// The open findings.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.findings.open.values().map(|open| &open.finding)
    }

    /// Replaces the open findings by those of another monitor.
    pub fn adopt(&mut self, findings: impl IntoIterator<Item = Finding>, now_ms: u64) {
        let open = |finding: Finding| (finding.id(), Open { finding, recovery: Recovery::default(), waited: 0, last_ms: now_ms });
        self.findings.open = findings.into_iter().map(open).collect();
        self.findings.version += 1;
    }

    /// Changes whenever the open findings do.
    pub(crate) fn version(&self) -> u64 {
        self.findings.version
    }

    /// The confirmed findings that have ended since the last call.
    pub(crate) fn take_ended(&mut self) -> Vec<Finding> {
        std::mem::take(&mut self.findings.ended)
    }

    /// Whether it is the conversation's first at its endpoint.
    fn is_new(&mut self, sample: &Sample, check: Check) -> bool {
        self.weigh([sample.endpoint, check as u64, 0, sample.conversation.into()], false).samples == 0
    }

    /// Adds a sample, and returns the weight before it.
    fn weigh(&mut self, key: [u64; 4], has_failed: bool) -> Weight {
        let key = hash::of_numbers(key);
        let [newer, older] = &mut self.counted;
        let weight = older.get_mut(&key).unwrap_or_else(|| newer.entry(key).or_default());
        let after = Weight { samples: weight.samples.saturating_add(1), has_failed: weight.has_failed || has_failed };
        std::mem::replace(weight, after)
    }

    fn test(&mut self, sample: &Sample, subject: Subject, now_ms: u64, has_failed: impl FnOnce(&mut Stratum) -> Option<bool>) {
        let (check, _) = subject;
        let group = (sample.model, subject, sample.is_pinned);
        let tenant = hash::of_text(&sample.tenant);
        let endpoint = sample.endpoint;
        // A pinned request has no peers, even if others of the tenant are pinned elsewhere.
        let key = (group, if sample.is_pinned { tenant ^ endpoint } else { tenant });
        if self.strata.len() >= MAX_STRATA && !self.strata.contains_key(&key) {
            return;
        }
        let shorter = subject.1.shorter().filter(|_| !sample.is_pinned).map(|kind| ((sample.model, (check, kind), false), tenant));
        let shorter = shorter.and_then(|key| self.strata.get(&key)).map(|stratum| stratum.all().faded(LENT_SAMPLES)).unwrap_or_default();
        let stratum = self.strata.entry(key).or_default();
        stratum.last_ms = now_ms;
        let Some(has_failed) = has_failed(stratum) else { return };
        let defect = sample.response.and_then(|response| response.defect).filter(|_| check.is_of_responses());
        // Anybody may have many keys, so those without a workspace have one vote together.
        let trial = Trial { voter: if sample.is_workspace { tenant } else { 0 }, has_failed, defect };

        let is_sound = |endpoint| !self.findings.concern(endpoint, subject, tenant, sample.is_pinned);
        let peers = stratum.peers(endpoint, is_sound);
        let was_sound = is_sound(endpoint);
        let shared = self.shared.entry(group).or_default();
        if was_sound && !sample.is_pinned {
            let tests = stratum.tracks.iter_mut().map(|track| (track.endpoint, &mut track.test));
            let tests = tests.chain(shared.iter_mut().map(|(endpoint, test)| (*endpoint, test)));
            tests.filter(|(other, _)| *other != endpoint).for_each(|(_, test)| test.add_peer(trial));
        }

        let track = stratum.track(endpoint);
        let assumed = if check.is_of_responses() { peers.plus(PRIOR) } else { peers };
        // The peers of an endpoint with nearly all the traffic have few samples. Until one of those fails, shorter prompts lend their rate.
        let lent = if peers.failed > 0.0 { Counts::default() } else { shorter };
        let step = Step {
            id: id_of(endpoint, subject, Some(tenant), sample.is_pinned),
            sample,
            subject,
            scope: Scope::Tenant,
            trial,
            baseline: track.baseline(assumed).min(track.baseline(assumed.plus(lent))),
            has_history: track.all().plus(peers).all >= 30.0,
            now_ms,
        };
        match self.findings.step(&mut track.test, step) {
            Samples::Released(counts) if was_sound => track.remember(counts),
            Samples::Released(_) => {}
            Samples::Explained => {
                stratum.rebase();
                for track in &stratum.tracks {
                    self.findings.close(id_of(track.endpoint, subject, Some(tenant), sample.is_pinned), now_ms);
                }
            }
        }

        let at = shared.iter().position(|(known, _)| *known == endpoint).unwrap_or_else(|| {
            shared.push((endpoint, Test::default()));
            shared.len() - 1
        });
        let step = Step { id: id_of(endpoint, subject, None, sample.is_pinned), scope: Scope::Shared, ..step };
        if matches!(self.findings.step(&mut shared[at].1, step), Samples::Explained) {
            shared[at].1 = Test::default();
        }
    }

    /// Drops the evidence of a finding that has ended without a recovery. After an alert, the present rate becomes the usual one.
    fn start_again(&mut self, finding: &Finding) {
        let is_of = |(_, subject, is_pinned): &Group| *subject == (finding.check, finding.kind) && *is_pinned == finding.is_pinned;
        let tests = self.shared.iter_mut().filter(|(group, _)| is_of(group) && finding.tenant.is_none()).flat_map(|(_, tests)| tests);
        tests.filter(|(endpoint, _)| *endpoint == finding.endpoint).for_each(|(_, test)| *test = Test::default());
        let tenant = finding.tenant.as_deref().map(|name| hash::of_text(name) ^ if finding.is_pinned { finding.endpoint } else { 0 });
        self.strata.retain(|(group, of), stratum| {
            if is_of(group) && tenant.is_none_or(|tenant| tenant == *of) {
                stratum.tracks.retain(|track| track.endpoint != finding.endpoint);
            }
            !stratum.tracks.is_empty()
        });
    }
}

impl Findings {
    /// Whether a finding about the sample's kind of turn would only repeat a confirmed one.
    fn has_wider(&self, sample: &Sample, check: Check) -> bool {
        let tenant = hash::of_text(&sample.tenant);
        let is_open = |tenant| self.open.contains_key(&id_of(sample.endpoint, (check, sample.kind), tenant, sample.is_pinned));
        let is_confirmed = |kind| self.concern(sample.endpoint, (check, kind), tenant, sample.is_pinned);
        sample.kind.wider().any(is_confirmed) && !is_open(None) && !is_open(Some(tenant))
    }

    /// Whether a confirmed finding applies to these requests.
    fn concern(&self, endpoint: u64, subject: Subject, tenant: u64, is_pinned: bool) -> bool {
        let is_confirmed =
            |tenant| self.open.get(&id_of(endpoint, subject, tenant, is_pinned)).is_some_and(|open| open.finding.is_confirmed);
        !self.open.is_empty() && (is_confirmed(None) || is_confirmed(Some(tenant)))
    }

    fn step(&mut self, test: &mut Test, step: Step<'_>) -> Samples {
        let open = self.open.get_mut(&step.id);
        let waited = open.as_ref().map_or(0, |open| open.waited);
        if let Some(open) = open {
            open.waited = waited.saturating_add(1);
            open.last_ms = step.now_ms;
            if open.finding.is_confirmed {
                // A monitor that has adopted the finding has no baseline yet.
                let baseline = if step.has_history { step.baseline } else { step.baseline.min(open.finding.expected) };
                test.count(step.trial);
                let has_recovered = open.recovery.add(step.trial, baseline, odds_ratio(open.finding.observed, baseline)) >= RECOVERED;
                let is_explained = test.peers_unchanged(step.scope) <= -PEERS_DECIDE;
                if has_recovered || is_explained {
                    self.close(step.id, step.now_ms);
                }
                if has_recovered {
                    *test = Test::default();
                }
                return if is_explained && !has_recovered { Samples::Explained } else { Samples::Released(Counts::default()) };
            }
        }
        if let Some(generation) = step.sample.generation.clone().filter(|_| step.trial.defect.is_some()) {
            test.add_example(Example { generation, workspace: step.sample.is_workspace.then(|| step.sample.tenant.clone()) });
        }
        let released = test.add(step.trial, step.baseline, step.scope);
        if test.evidence(step.scope) >= THRESHOLD {
            let peers = test.peers_unchanged(step.scope);
            if peers <= -PEERS_DECIDE {
                self.close(step.id, step.now_ms);
                return Samples::Explained;
            }
            self.open(test, step, step.sample.is_pinned || peers >= PEERS_DECIDE || waited >= MAX_WAIT);
        } else if test.evidence(step.scope) <= 0.0 {
            self.close(step.id, step.now_ms);
        }
        Samples::Released(released)
    }

    fn open(&mut self, test: &Test, Step { id, sample, subject: (check, kind), scope, now_ms, .. }: Step<'_>, is_confirmed: bool) {
        let tenant = (scope == Scope::Tenant).then(|| sample.tenant.clone());
        let has_room = || {
            let of_tenant = self.open.values().filter(|open| open.finding.tenant == tenant).count();
            of_tenant < if tenant.is_some() { MAX_PER_TENANT } else { MAX_FINDINGS } && (tenant.is_none() || self.open.len() < MAX_FINDINGS)
        };
        let is_news = if self.open.contains_key(&id) { is_confirmed } else { has_room() };
        if !is_news {
            return;
        }
        let finding = Finding {
            endpoint: sample.endpoint,
            check,
            kind,
            examples: test.examples.clone(),
            tenant,
            is_pinned: sample.is_pinned,
            is_confirmed,
            defect: test.most_frequent_defect(),
            observed: test.own().rate(),
            expected: test.expected(),
            samples: test.own().all as u32,
            since_ms: now_ms,
            ended_ms: None,
        };
        self.open.insert(id, Open { finding, recovery: Recovery::default(), waited: 0, last_ms: now_ms });
        self.version += 1;
    }

    fn close(&mut self, id: u64, now_ms: u64) -> Option<Finding> {
        let finding = self.open.remove(&id)?.finding;
        self.version += 1;
        self.ended.extend(finding.is_confirmed.then(|| Finding { ended_ms: Some(now_ms), ..finding.clone() }));
        Some(finding)
    }
}

/// Nats: odds of 400,000 to 1.
const THRESHOLD: f64 = 13.0;
/// Nats for or against a change of the workload: odds of 50 to 1.
const PEERS_DECIDE: f64 = 4.0;
/// Nats. Lower than the threshold, because only a trickle of samples arrives.
const RECOVERED: f64 = 8.0;
/// Samples of a suspected endpoint after which its peers are no longer waited for. They are down, or cannot serve these requests.
const MAX_WAIT: u32 = 200;
/// Responses are assumed to be mostly valid, so that a gross fault is found without any history.
const PRIOR: Counts = Counts { failed: 0.0, all: 6.0 };
/// What the samples of the next shorter prompts are worth for a baseline.
const LENT_SAMPLES: f64 = 30.0;
/// Responses of one conversation and kind of turn in a window. A long one has about 6.
const MAX_WEIGHT: u8 = 8;
/// A conversation gets its weight anew after 10 to 20 minutes.
const WINDOW_MS: u64 = 600_000;
const HOUR_MS: u64 = 3_600_000;
/// About 10 MB for each of the two windows.
const MAX_COUNTED: usize = 500_000;
/// About 25 MB.
const MAX_STRATA: usize = 50_000;
const MAX_FINDINGS: usize = 256;
const MAX_PER_TENANT: usize = 32;
