//! The `sasl.*` properties.

use super::{error::Problem, jaas, properties::Properties};
use crate::login::{Login, Mechanism};

const JAAS: &str = "sasl.jaas.config";
const MECHANISMS: &str = "PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512";

/// Logins that cannot be used: the mechanism, the Java login module and the common name.
const UNSUPPORTED: [(&str, &str, &str); 3] = [
    ("GSSAPI", "Krb5LoginModule", "Kerberos (GSSAPI)"),
    ("OAUTHBEARER", "OAuthBearerLoginModule", "OAuth (OAUTHBEARER)"),
    ("AWS_MSK_IAM", "IAMLoginModule", "AWS IAM"),
];

pub(super) fn login(properties: &mut Properties) -> Result<Login, Problem> {
    let jaas = properties.take(&[JAAS]).map(|property| property.value);
    let module = jaas.as_deref().and_then(|jaas| jaas.split_whitespace().next()).unwrap_or_default();
    if let Some((_, _, login)) = UNSUPPORTED.iter().find(|(_, name, _)| module.ends_with(name)) {
        return Err(Problem::unsupported_login(JAAS, login));
    }
    let mechanism = mechanism(properties)?;
    let (user, password) = match jaas {
        Some(jaas) => jaas_credentials(&jaas)?,
        None => (required(properties, "sasl.username")?, required(properties, "sasl.password")?),
    };
    Ok(Login { mechanism, user, password })
}

fn mechanism(properties: &mut Properties) -> Result<Mechanism, Problem> {
    let Some(property) = properties.take(&["sasl.mechanism", "sasl.mechanisms"]) else {
        return Err(Problem::unsupported_login("sasl.mechanism", "its default, Kerberos (GSSAPI),"));
    };
    let name = property.value.to_ascii_uppercase();
    if let Some((_, _, login)) = UNSUPPORTED.iter().find(|(mechanism, _, _)| *mechanism == name) {
        return Err(Problem::unsupported_login(property.name, login));
    }
    let found = Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name);
    found.ok_or_else(|| Problem::of(property.name, format_args!("the value is unknown; use {MECHANISMS}")))
}

fn required(properties: &mut Properties, name: &'static str) -> Result<String, Problem> {
    let missing = || Problem::of(name, format_args!("it is missing; set sasl.username and sasl.password, or {JAAS}"));
    properties.take(&[name]).map(|property| property.value).ok_or_else(missing)
}

fn jaas_credentials(text: &str) -> Result<(String, String), Problem> {
    let invalid = || {
        let expected = r#"MODULE required username="NAME" password="PASSWORD";"#;
        Problem::of(JAAS, format_args!("it is not a valid login; write it as `{expected}`, or use sasl.username"))
    };
    let mut options = jaas::options(text).ok_or_else(invalid)?;
    if options.get("tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Err(Problem::unsupported_login(JAAS, "a delegation token"));
    }
    let mut option = |name| options.remove(name).filter(|value| !value.is_empty()).ok_or_else(invalid);
    Ok((option("username")?, option("password")?))
}
