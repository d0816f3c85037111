"""The commands of the manual that no `Reader` types, by their page and their beginning."""

# The file and the name of the test that runs them.
PLAYED = {
    ("docs/guides/ci.md", "sudo apt-get"): ("tests/packages/test_ci.py", "test_package_replaces_the_wheel"),
    ("docs/guides/clients.md", "ssh -I"): ("tests/clients/openssh.rs", "ssh_logs_in_with_keys_of_every_kind"),
    ("docs/guides/clients.md", "export OPENSSL_CONF"): ("tests/manual/test_recipes.py", "provider"),
    ("docs/guides/clients.md", "openssl req -key"): ("tests/manual/test_recipes.py", "provider"),
    ("docs/guides/clients.md", "openssl dgst -sign"): ("tests/manual/test_recipes.py", "provider"),
    ("docs/guides/clients.md", "dnssec-"): ("tests/manual/test_servers.py", "sign_zone"),
    ("docs/guides/containers.md", "COPY"): ("tests/packages/test_containers.py", "test_compose_application_signs"),
    **{
        ("docs/guides/softhsm.md", instruction): ("tests/packages/test_softhsm.py", "test_user_signs_with_roots_token")
        for instruction in ("FROM", "COPY", "RUN", "ENV", "USER")
    },
    ("docs/guides/explore.md", "strongroom explore --setup ./setup --server"): (
        "tests/explore/test_servers.py",
        "test_outage_ends_and_the_recovery_time_is_reported",
    ),
    ("docs/reference/packages.md", "strongroom cloudhsm on"): (
        "tests/cloudhsm/test_installation.py",
        "test_off_undoes_on_and_both_leave_the_files_of_aws",
    ),
    ("docs/guides/go.md", ""): ("tests/kits/test_go.py", "test_new_module_passes_with_the_commands_of_the_guide"),
    ("docs/guides/junit.md", ""): (
        "tests/kits/test_maven.py",
        "test_new_project_passes_with_the_commands_of_the_guide",
    ),
    ("docs/start/testing.md", "strongroom run --nodes 3"): (
        "tests/kits/test_maven.py",
        "test_options_reach_plain_tests",
    ),
    # That test reads all blocks of the page, and has the provider's jar.
    ("docs/guides/java-provider.md", ""): ("tests/jce/test_tools.py", "test_the_commands_of_the_page_work"),
}

# The reason why no test runs them as they stand.
EXEMPT = {
    ("README.md", "cargo "): "It builds the workspace, or runs these very tests.",
    ("docs/start/install.md", "cargo "): "It builds the workspace. tests/kits/test_install.py installs a build.",
    ("docs/guides/containers.md", "docker "): "It needs Docker's daemon. tests/packages starts the image without that.",
    (
        "docs/guides/windows-ksp.md",
        "",
    ): "It needs Windows. tests/windows/ksp registers, stores credentials and imports under Wine.",
    ("docs/reference/performance.md", "cargo "): "It needs a release build, and an idle machine for minutes.",
    ("docs/internals/testing.md", "cargo "): "It downloads cargo-fuzz, and builds with the nightly compiler.",
    ("docs/internals/releases.md", "python3 xtask/release"): "It pushes a tag. tests/packages runs the script.",
    ("docs/guides/pytest.md", "python3 -m venv"): "It only prepares the download in the next line.",
    ("docs/guides/pytest.md", "pip install"): "It downloads packages. kits/python/check.sh installs the kit.",
}


def is_untyped(page: str, command: str) -> bool:
    """Returns whether one of the tables has a command."""
    return any(page == name and command.startswith(beginning) for name, beginning in [*PLAYED, *EXEMPT])
