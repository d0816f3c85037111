//! The container image: an archive for `docker load`, made without a container engine. Tools for images need rights that containers
//! and CI services often lack.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use super::{COMMAND, Dist, MODULE, cannot, copy, output, write};
use crate::packages::{DEBIAN, as_root};
use crate::step::{Failure, announce, step};

/// The user of the daemon in the image.
const USER: u32 = 1000;
const USERS: &str = "root:x:0:0::/root:/\nstrongroom:x:1000:1000::/var/lib/strongroom:/\n";
const GROUPS: &str = "root:x:0:\nstrongroom:x:1000:\n";
/// Makes the nodes reachable from outside the container.
const CONFIG: &str = "[network]\naddresses = [\"0.0.0.0\"]\nport = 2223\n";
/// The image's layers: the C library, and our files. No layer may have a path twice.
const LAYERS: [&str; 2] = ["system.tar", "files.tar"];
const SETTINGS: &str = "config.json";

/// Makes `strongroom-VERSION-image.tar`.
pub(super) fn build(dist: &Dist, architecture: &str) -> Result<(), Failure> {
    let [system, ours] = LAYERS.map(|layer| dist.stage.join(layer));
    let mut fetch = as_root("mmdebstrap")?;
    fetch.args(["--quiet", "--variant=extract", "--include=libc6,libgcc-s1", DEBIAN]);
    step("get the C library for the image", fetch.arg(&system))?;
    announce("make the image");
    let files = dist.folder("files")?;
    add_files(dist, &files)?;
    for (action, owner, paths) in
        [("--create", 0, &["etc", "tmp", "usr"][..]), ("--append", USER, &["var/lib/strongroom"])]
    {
        let mut tar = Command::new("tar");
        tar.args([action, &format!("--owner={owner}"), &format!("--group={owner}"), "--file"]).arg(&ours);
        output(tar.arg("--directory").arg(&files).args(paths))?;
    }
    let digests = output(Command::new("sha256sum").current_dir(&dist.stage).args(LAYERS))?;
    let digests = digests.lines().filter_map(|line| line.split(' ').next());
    let digests: Vec<String> = digests.map(|digest| format!("sha256:{digest}")).collect();
    write(&dist.stage.join(SETTINGS), &settings(architecture, &digests).to_string())?;
    let tag = format!("strongroom:{}", dist.version);
    let manifest = json!([{ "Config": SETTINGS, "RepoTags": [tag], "Layers": LAYERS }]);
    write(&dist.stage.join("manifest.json"), &manifest.to_string())?;
    let mut tar = Command::new("tar");
    tar.arg("--create").arg("--file").arg(dist.folder.join(format!("strongroom-{}-image.tar", dist.version)));
    output(tar.arg("--directory").arg(&dist.stage).args(["manifest.json", SETTINGS]).args(LAYERS)).map(drop)
}

/// Puts our files into a folder, as the image has them.
fn add_files(dist: &Dist, folder: &Path) -> Result<(), Failure> {
    for path in ["etc", "tmp", "usr/bin", "usr/lib", "var/lib/strongroom"] {
        let path = folder.join(path);
        fs::create_dir_all(&path).map_err(|error| cannot(&path, &error))?;
    }
    write(&folder.join("etc/passwd"), USERS)?;
    write(&folder.join("etc/group"), GROUPS)?;
    write(&folder.join("var/lib/strongroom/config.toml"), CONFIG)?;
    copy(&dist.stage.join(COMMAND), &folder.join("usr/bin").join(COMMAND))?;
    copy(&dist.stage.join(MODULE), &folder.join("usr/lib").join(MODULE))?;
    dist.add_libraries(&folder.join("usr"))?;
    for (path, mode) in [("tmp", 0o1777), ("var/lib/strongroom", 0o711)] {
        let path = folder.join(path);
        fs::set_permissions(&path, fs::Permissions::from_mode(mode))
            .map_err(|error| cannot(&path, &error))?;
    }
    Ok(())
}

/// The image's configuration (OCI Image Format Specification, "Image Configuration"), with Docker's health check.
fn settings(architecture: &str, digests: &[String]) -> serde_json::Value {
    const SECOND: u64 = 1_000_000_000;
    json!({
        "architecture": architecture,
        "os": "linux",
        "config": {
            "User": format!("{USER}:{USER}"),
            "Env": ["PATH=/usr/bin", "STRONGROOM_HOME=/var/lib/strongroom"],
            "ExposedPorts": { "2223/tcp": {}, "2224/tcp": {} },
            "Entrypoint": ["/usr/bin/strongroom"],
            "Cmd": ["up", "--foreground", "--listen"],
            "Healthcheck": {
                "Test": ["CMD", "/usr/bin/strongroom", "status", "--check"],
                "Interval": 10 * SECOND,
                "Timeout": 5 * SECOND,
            },
        },
        "rootfs": { "type": "layers", "diff_ids": digests },
    })
}
