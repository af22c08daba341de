//! Messages that describe and alter SCRAM credentials.

use bytes::Bytes;

use crate::{ErrorCode, codec::schema};

schema! {
    /// Asks which users have a password, and how it is hashed.
    DescribeUserScramCredentialsRequest {
        /// The users; null or empty: all.
        users: Option<Vec<DescribeUserScramCredentialsRequestUser>>;
    }

    /// A user that is asked for.
    DescribeUserScramCredentialsRequestUser {
        /// The name of the user.
        name: String;
    }

    /// The users.
    DescribeUserScramCredentialsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// The users.
        results: Vec<DescribeUserScramCredentialsResponseUser>;
    }

    /// A user.
    DescribeUserScramCredentialsResponseUser {
        /// The name of the user.
        user: String;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// How the password is hashed.
        credential_infos: Vec<DescribeUserScramCredentialsResponseCredential>;
    }

    /// One hash of a password.
    DescribeUserScramCredentialsResponseCredential {
        /// 1: SCRAM-SHA-256, 2: SCRAM-SHA-512.
        mechanism: i8;
        /// Rounds of PBKDF2.
        iterations: i32;
    }

    /// Sets and removes passwords.
    AlterUserScramCredentialsRequest {
        /// What to remove.
        deletions: Vec<AlterUserScramCredentialsRequestDeletion>;
        /// What to set.
        upsertions: Vec<AlterUserScramCredentialsRequestUpsertion>;
    }

    /// One hash of a password that is removed.
    AlterUserScramCredentialsRequestDeletion {
        /// The name of the user.
        name: String;
        /// 1: SCRAM-SHA-256, 2: SCRAM-SHA-512.
        mechanism: i8;
    }

    /// One hash of a new password.
    AlterUserScramCredentialsRequestUpsertion {
        /// The name of the user.
        name: String;
        /// 1: SCRAM-SHA-256, 2: SCRAM-SHA-512.
        mechanism: i8;
        /// Rounds of PBKDF2.
        iterations: i32;
        /// Random bytes.
        salt: Bytes;
        /// The password after PBKDF2. Anyone who has it can log in.
        salted_password: Bytes;
    }

    /// Reports which passwords were set and removed.
    AlterUserScramCredentialsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by user.
        results: Vec<AlterUserScramCredentialsResponseUser>;
    }

    /// The result of one user.
    AlterUserScramCredentialsResponseUser {
        /// The name of the user.
        user: String;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
    }
}
