//! The name with which a client logs in.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{Name, NameError};

/// The user of a client that has not logged in.
pub const ANONYMOUS: &str = "anonymous";
/// The credential used when a login name does not specify one.
pub const PASSWORD: &str = "password";

/// The name with which a client logs in: a user and one of its credentials. `anna/ci` names a token; `anna` means the
/// user's [`PASSWORD`]. Displayed in the shortest form.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LoginName {
    /// The user.
    pub user: Name,
    /// The credential.
    pub credential: Name,
}

/// An error from parsing a [`LoginName`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginNameError {
    /// The text has more than one slash.
    #[error("{found:?} is not a valid login name: use USER, or USER/TOKEN for a token")]
    Slashes {
        /// The text found.
        found: String,
    },
    /// The part before the slash is not a valid name.
    #[error("the user is not valid: {0}")]
    User(#[source] NameError),
    /// The part after the slash is not a valid name.
    #[error("the token is not valid: {0}")]
    Credential(#[source] NameError),
}

impl LoginName {
    /// Returns the login name for the user's password.
    #[must_use]
    pub fn of_password(user: Name) -> Self {
        Self { user, credential: Name::from_static(PASSWORD) }
    }

    /// Parses `USER` or `USER/CREDENTIAL`.
    ///
    /// # Errors
    /// A [`LoginNameError`] that says which part breaks which rule.
    pub fn parse(text: &str) -> Result<Self, LoginNameError> {
        match text.split_once('/') {
            None => Name::parse(text).map(Self::of_password).map_err(LoginNameError::User),
            Some((_, credential)) if credential.contains('/') => {
                Err(LoginNameError::Slashes { found: text.to_owned() })
            }
            Some((user, credential)) => Ok(Self {
                user: Name::parse(user).map_err(LoginNameError::User)?,
                credential: Name::parse(credential).map_err(LoginNameError::Credential)?,
            }),
        }
    }
}

impl FromStr for LoginName {
    type Err = LoginNameError;

    fn from_str(text: &str) -> Result<Self, LoginNameError> {
        Self::parse(text)
    }
}

impl fmt::Display for LoginName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.credential.as_str() == PASSWORD {
            self.user.fmt(formatter)
        } else {
            formatter.pad(&format!("{}/{}", self.user, self.credential))
        }
    }
}
