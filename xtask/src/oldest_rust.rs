//! `cargo xtask oldest-rust`: checks what the README's commands compile with the Rust that it names.

use crate::step::{TaskError, output, rustc};
use crate::{compile, system};

/// The workspace's `rust-version`.
const OLDEST: &str = env!("CARGO_PKG_RUST_VERSION");

/// Fails if the compiler is another one, or has an error or a warning.
pub(crate) fn run() -> Result<(), TaskError> {
    let version = output(rustc().arg("--version"))?;
    if !version.starts_with(&format!("rustc {OLDEST}.")) {
        return Err(TaskError::new(format!(
            "this task needs Rust {OLDEST}, but the compiler is {}: run `cargo +{OLDEST} xtask oldest-rust`",
            version.trim()
        )));
    }
    system::install(&[system::PROTOC])?;
    compile::lint()
}

#[cfg(test)]
mod tests {
    use super::OLDEST;

    #[test]
    fn readme_and_workflow_name_the_oldest_rust() {
        let read = |file: &str| std::fs::read_to_string(crate::root().join(file)).unwrap();
        assert!(read("README.md").contains(&format!("Rust {OLDEST} or later")));
        assert!(read(".github/workflows/ci.yml").contains(&format!("image: rust:{OLDEST}-")));
    }
}
