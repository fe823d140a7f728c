//! Everything that pages read, narrowed to what one viewer may see in one scope.
//!
//! Pages have no other way to the source, so none can forget the scope. What is outside of it does not exist here.
//!
//! | module | what it narrows |
//! |---|---|
//! | `spend` | usage totals, budgets, keys and their people |
//! | `requests` | single requests, batches and experiments |
//! | `health` | health, incidents and the uptime report |
//! | `mesh` | nothing: it has the whole mesh for the roles that may read it |

mod health;
mod mesh;
mod requests;
mod spend;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use tidegate_admin::Result;
use tidegate_admin::read::{Activity, CapacityReport, FileList, Health, RegionProgress};

pub(crate) use self::health::Valid;
pub(crate) use self::mesh::Survey;
pub(crate) use self::spend::HIDDEN;
use crate::access::{Right, Rights, Scope, Viewer, require};
use crate::app::App;
use crate::catalog::{Catalog, PriceHistory};
use crate::data::Data;
use crate::source::SpenderLookup;

pub(crate) struct Reader<'a> {
    app: &'a App,
    data: &'a Data,
    viewer: Viewer,
    scope: Scope,
    rights: Rights,
    /// As this viewer may see it.
    health: OnceLock<Arc<Health>>,
    /// The same, outside the scope of the whole mesh.
    catalog: OnceLock<Arc<Catalog>>,
    spenders: OnceLock<SpenderLookup>,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(app: &'a App, data: &'a Data, viewer: &Viewer, scope: &Scope) -> Self {
        Self {
            app,
            data,
            rights: viewer.rights(scope),
            viewer: viewer.clone(),
            scope: scope.clone(),
            health: OnceLock::new(),
            catalog: OnceLock::new(),
            spenders: OnceLock::new(),
        }
    }

    /// The same without the demo's history.
    pub(crate) fn recorded(&self) -> Self {
        Self::new(self.app, &self.app.recorded, &self.viewer, &self.scope)
    }

    pub(crate) fn is_demo(&self) -> bool {
        self.data.is_demo()
    }

    /// False where a file is the source of truth.
    pub(crate) fn has_admin(&self) -> bool {
        self.data.source.admin().is_some()
    }

    pub(crate) fn stores_people(&self) -> bool {
        self.data.source.stores_people()
    }

    /// Whether the viewer got their role in `workspace` only after their last sign-in.
    pub(crate) fn is_new_to(&self, workspace: &str) -> bool {
        let person = self.viewer.person.as_ref().and_then(|person| self.data.source.person(person));
        person.is_some_and(|person| !person.workspaces.iter().any(|known| known == workspace))
    }

    pub(crate) fn catalog(&self) -> Result<Arc<Catalog>> {
        if self.scope.is_mesh() {
            return self.data.source.catalog();
        }
        if let Some(known) = self.catalog.get() {
            return Ok(Arc::clone(known));
        }
        let seen = self.data.source.catalog()?.seen_by(self.scope.organisation.as_deref());
        Ok(Arc::clone(self.catalog.get_or_init(|| seen)))
    }

    pub(crate) fn price_history(&self, catalog: &Catalog) -> Option<Arc<PriceHistory>> {
        self.data.price_history(catalog)
    }

    pub(crate) fn region_names(&self, reporting: &[RegionProgress]) -> Vec<String> {
        self.data.region_names(reporting)
    }

    pub(crate) fn restores(&self) -> Vec<Range<u64>> {
        self.data.source.restores()
    }

    pub(crate) async fn capacity(&self) -> Result<CapacityReport> {
        require(&self.rights, Right::ReadMesh)?;
        Ok(self.data.source.capacity().await)
    }

    pub(crate) async fn files(&self) -> Result<FileList> {
        require(&self.rights, Right::ReadMesh)?;
        self.data.source.files().await
    }

    /// It counts the requests of everybody, so only the scope of the whole mesh has it.
    pub(crate) async fn activity(&self) -> Option<Activity> {
        if self.rights.has(Right::ReadMesh) && self.scope.is_mesh() { Some(self.data.source.activity().await) } else { None }
    }
}
