//! Grants: more of a workspace's budget per user, for one person and for a while.

use http::StatusCode;
use tidegate_admin::api::Written;
use tidegate_admin::api::requests::NewGrant;
use tidegate_admin::{AdminError, Json, Path, Result};
use tidegate_identity::PersonId;
use tidegate_ledger::{Money, UnixMillis};
use tidegate_proto::Kind;
use tidegate_proto::v1::{GrantPerson, PersonGrant, command};
use tidegate_quota::{Dimension, Window};
use tidegate_spec::resource::WorkspaceConfig;

use super::{PersonPath, ids_of};
use crate::admin::Admin;
use crate::admin::request::Write;
use crate::log::state::State;

pub(in crate::admin) async fn put(
    admin: Admin,
    Path(path): Path<PersonPath>,
    Write(context, body): Write<NewGrant>,
) -> Result<Json<Written>> {
    let body = AskedGrant::of(body)?;
    context.needs_reason()?;
    let state = admin.read(context.consistency).await?;
    let id = admin.find_known_person(&state, &path.id).await?;
    let ids = ids_of(&state, &id);
    let held: Vec<PersonGrant> = ids.iter().filter_map(|id| state.person(id.as_str())).flat_map(|person| person.grants).collect();
    let grant = body.checked(&state, &held, admin.parts.clock.unix_seconds())?;
    if grant.micro_dollars > 0 && ids.iter().any(|id| context.principal.name.ends_with(&id.actor_suffix())) {
        return Err(AdminError::new(StatusCode::FORBIDDEN, "forbidden", "nobody can give a grant to themselves: ask another owner"));
    }
    let people = ids.iter().filter(|other| **other == id || state.person(other.as_str()).is_some()).map(PersonId::to_string).collect();
    Ok(Json((&admin.write(&context, command::Body::GrantPerson(GrantPerson { people, grant: Some(grant) })).await?).into()))
}

/// A [`NewGrant`] whose period is known.
struct AskedGrant {
    workspace: String,
    period: Option<Window>,
    amount_usd: String,
    until: Option<String>,
}

impl AskedGrant {
    fn of(NewGrant { workspace, period, amount_usd, until, .. }: NewGrant) -> Result<Self> {
        let period =
            serde_json::from_value(period.into()).map_err(|_| AdminError::bad_request("`period` is `day`, `week`, `month` or `total`"))?;
        Ok(Self { workspace, period, amount_usd, until })
    }

    /// `held` are the person's grants so far.
    fn checked(&self, state: &State, held: &[PersonGrant], now: u64) -> Result<PersonGrant> {
        let Self { workspace, amount_usd, .. } = self;
        let picodollars = Money::parse_usd(amount_usd).ok().map(Money::picodollars).filter(|picodollars| picodollars % 1_000_000 == 0);
        let micro_dollars = picodollars.and_then(|picodollars| u64::try_from(picodollars / 1_000_000).ok());
        let invalid = || AdminError::bad_request(format!("`{amount_usd}` is not an amount of US dollars: write a number such as `12.50`"));
        let micro_dollars = micro_dollars.ok_or_else(invalid)?;
        let grant = |dimension: Dimension, expires_at| PersonGrant {
            workspace: workspace.clone(),
            dimension: dimension.as_str().to_owned(),
            micro_dollars,
            expires_at,
        };
        if let Some(period) = self.period.filter(|_| micro_dollars == 0) {
            return Ok(grant(Dimension::Spend(period), 0));
        }
        // Also if the budget allows no grants at present, because it would come back with the ceiling.
        let mut own = held.iter().filter(|held| held.workspace == *workspace && held.expires_at > now);
        if let Some(first) = own.next().filter(|first| micro_dollars == 0 && own.all(|other| other.dimension == first.dimension)) {
            return Ok(PersonGrant { micro_dollars, expires_at: 0, ..first.clone() });
        }
        let (dimension, most) = self.budget(state)?;
        if micro_dollars > most {
            let most = Money::from_picodollars(i128::from(most) * 1_000_000);
            return Err(AdminError::bad_request(format!(
                "a grant in `{workspace}` can be at most ${most}: an operator sets that in `max_grant`"
            )));
        }
        Ok(grant(dimension, if micro_dollars == 0 { 0 } else { self.expires_at(now)? }))
    }

    /// The dimension and the `max_grant` of the budget.
    fn budget(&self, state: &State) -> Result<(Dimension, u64)> {
        let name = &self.workspace;
        let workspace = state.get(Kind::Workspace, name).ok_or_else(|| AdminError::not_found(format!("there is no workspace `{name}`")))?;
        let limits = WorkspaceConfig::limits_in(&workspace.body);
        let wanted = limits.iter().filter(|limit| self.period.is_none_or(|period| limit.dimension == Dimension::Spend(period)));
        match wanted.filter_map(|limit| Some((limit.dimension, limit.max_grant?))).collect::<Vec<_>>()[..] {
            [one] => Ok(one),
            [] => Err(AdminError::bad_request(format!("`{name}` has no such budget per user with `max_grant`: an operator can set that"))),
            _ => Err(AdminError::bad_request(format!("`{name}` has several budgets that allow grants: name the `period`"))),
        }
    }

    fn expires_at(&self, now: u64) -> Result<u64> {
        let text = self.until.as_deref().unwrap_or_default();
        let end_of_day = UnixMillis::parse_date(text).map(|start| start.0 / 1_000 + DAY);
        let end = end_of_day.or_else(|| tidegate_spec::value::unix_seconds(text));
        let invalid = || AdminError::bad_request("`until` must be a day such as `2027-01-31`, from today to a year from now");
        end.filter(|end| (now + 1..=now + 367 * DAY).contains(end)).ok_or_else(invalid)
    }
}

/// In seconds.
const DAY: u64 = 86_400;
