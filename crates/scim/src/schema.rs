//! The attributes that are kept: those that Entra and Okta send with their default mappings.

/// What a resource is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResourceType {
    /// Served at `/Users`.
    User,
    /// Served at `/Groups`.
    Group,
}

impl ResourceType {
    /// Both types.
    pub const ALL: [Self; 2] = [Self::User, Self::Group];

    /// As `meta.resourceType` has it.
    pub fn name(self) -> &'static str {
        match self {
            Self::User => "User",
            Self::Group => "Group",
        }
    }

    /// The segment of its URLs.
    pub fn endpoint(self) -> &'static str {
        match self {
            Self::User => "Users",
            Self::Group => "Groups",
        }
    }

    pub(crate) fn core(self) -> &'static Schema {
        match self {
            Self::User => &USER,
            Self::Group => &GROUP,
        }
    }

    pub(crate) fn extension(self) -> Option<&'static Schema> {
        match self {
            Self::User => Some(&ENTERPRISE_USER),
            Self::Group => None,
        }
    }

    pub(crate) fn schemas(self) -> impl Iterator<Item = &'static Schema> {
        std::iter::once(self.core()).chain(self.extension())
    }

    /// The schema with this URN, in any letter case.
    pub(crate) fn schema(self, urn: &str) -> Option<&'static Schema> {
        self.schemas().find(|schema| schema.urn.eq_ignore_ascii_case(urn))
    }

    pub(crate) fn attributes(self) -> impl Iterator<Item = &'static Attribute> {
        COMMON.iter().chain(self.schemas().flat_map(|schema| schema.attributes))
    }

    /// Resolves `[URN:]name[.sub]`, in any letter case. Entra names `manager` without the URN of its extension.
    pub(crate) fn resolve(self, text: &str) -> Option<(&'static Attribute, Option<&'static Attribute>)> {
        let name = match text.rsplit_once(':') {
            Some((urn, name)) => self.schema(urn).map(|_| name)?,
            None => text,
        };
        let find = |name: &str| self.attributes().find(|attribute| attribute.name.eq_ignore_ascii_case(name));
        let Some((name, sub)) = name.split_once('.') else { return Some((find(name)?, None)) };
        let attribute = find(name)?;
        Some((attribute, Some(attribute.sub(sub)?)))
    }
}

pub(crate) struct Schema {
    pub(crate) urn: &'static str,
    pub(crate) name: &'static str,
    pub(crate) attributes: &'static [Attribute],
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Attribute {
    pub(crate) name: &'static str,
    pub(crate) data_type: DataType,
    pub(crate) is_multi_valued: bool,
    /// The one required attribute of each type is also unique.
    pub(crate) is_required: bool,
    pub(crate) is_case_exact: bool,
    pub(crate) is_read_only: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum DataType {
    String,
    Boolean,
    /// A URL of this type of resource.
    Reference(&'static str),
    Complex(&'static [Attribute]),
}

impl Attribute {
    pub(crate) fn subs(&self) -> &'static [Attribute] {
        if let DataType::Complex(subs) = self.data_type { subs } else { &[] }
    }

    pub(crate) fn sub(&self, name: &str) -> Option<&'static Attribute> {
        self.subs().iter().find(|sub| sub.name.eq_ignore_ascii_case(name))
    }

    const fn new(name: &'static str, data_type: DataType) -> Self {
        Self { name, data_type, is_multi_valued: false, is_required: false, is_case_exact: false, is_read_only: false }
    }

    const fn required(self) -> Self {
        Self { is_required: true, ..self }
    }

    const fn case_exact(self) -> Self {
        Self { is_case_exact: true, ..self }
    }

    const fn read_only(self) -> Self {
        Self { is_read_only: true, ..self }
    }
}

const fn string(name: &'static str) -> Attribute {
    Attribute::new(name, DataType::String)
}

const fn complex(name: &'static str, subs: &'static [Attribute]) -> Attribute {
    Attribute::new(name, DataType::Complex(subs))
}

const fn list(name: &'static str, subs: &'static [Attribute]) -> Attribute {
    Attribute { is_multi_valued: true, ..complex(name, subs) }
}

pub(crate) const ACTIVE: &str = "active";
pub(crate) const MEMBERS: &str = "members";

/// What every resource has, and no schema lists.
static COMMON: [Attribute; 3] = [
    string("id").case_exact().read_only(),
    string("externalId").case_exact(),
    complex("meta", &[string("resourceType"), string("created"), string("lastModified"), string("location")]).read_only(),
];

static USER: Schema = Schema {
    urn: "urn:ietf:params:scim:schemas:core:2.0:User",
    name: "User",
    attributes: &[
        string("userName").required(),
        complex(
            "name",
            &[
                string("formatted"),
                string("familyName"),
                string("givenName"),
                string("middleName"),
                string("honorificPrefix"),
                string("honorificSuffix"),
            ],
        ),
        string("displayName"),
        string("nickName"),
        Attribute::new("profileUrl", DataType::Reference("external")),
        string("title"),
        string("userType"),
        string("preferredLanguage"),
        string("locale"),
        string("timezone"),
        Attribute::new(ACTIVE, DataType::Boolean),
        list("emails", CONTACT),
        list("phoneNumbers", CONTACT),
        list(
            "addresses",
            &[
                string("formatted"),
                string("streetAddress"),
                string("locality"),
                string("region"),
                string("postalCode"),
                string("country"),
                string("type"),
                PRIMARY,
            ],
        ),
        list("groups", &[string("value").case_exact().read_only(), string("display").read_only()]).read_only(),
    ],
};

static ENTERPRISE_USER: Schema = Schema {
    urn: "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User",
    name: "EnterpriseUser",
    attributes: &[
        string("employeeNumber"),
        string("costCenter"),
        string("organization"),
        string("division"),
        string("department"),
        complex("manager", USER_REFERENCE),
    ],
};

static GROUP: Schema = Schema {
    urn: "urn:ietf:params:scim:schemas:core:2.0:Group",
    name: "Group",
    attributes: &[string("displayName").required(), list(MEMBERS, USER_REFERENCE)],
};

const PRIMARY: Attribute = Attribute::new("primary", DataType::Boolean);
const CONTACT: &[Attribute] = &[string("value"), string("display"), string("type"), PRIMARY];
const USER_REFERENCE: &[Attribute] = &[string("value").case_exact(), Attribute::new("$ref", DataType::Reference("User")).case_exact()];
