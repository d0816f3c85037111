//! The container image: an archive for `docker load` and `podman load`, made without a container engine. Tools for images need rights
//! that containers and CI services often lack.
//!
//! The archive has an image for each processor, and lists them twice. Podman picks its processor's image from `index.json` (OCI Image
//! Format Specification, "Image Layout"). Docker reads `manifest.json`, where each image needs a tag of its own.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use super::processor::Processor;
use super::stage::Stage;
use super::{Dist, copy, layout, trust_store, write};
use crate::packages::bootstrap;
use crate::step::{TaskError, announce, cannot, create_folder, digest, output};
use crate::target;

/// The user of the daemon in the image.
const USER: u32 = 1000;
const USERS: &str = "root:x:0:0::/root:/\nstrongroom:x:1000:1000::/var/lib/strongroom:/\n";
const GROUPS: &str = "root:x:0:\nstrongroom:x:1000:\n";
/// Makes the nodes reachable from outside the container.
const CONFIG: &str = include_str!("../../../packaging/image.toml");
/// The media types of the image's parts.
const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const SETTINGS: &str = "application/vnd.oci.image.config.v1+json";
const LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

/// The folder that becomes the archive.
struct Layout(PathBuf);

/// Makes `strongroom-VERSION-image.tar`.
pub(super) fn build(dist: &Dist, stages: &[Stage]) -> Result<(), TaskError> {
    let layout = Layout(dist.work.join("image"));
    let images = stages.iter().map(|stage| Ok((stage.processor.debian, layers(stage)?)));
    layout.fill(&format!("strongroom:{}", dist.version), &images.collect::<Result<Vec<_>, TaskError>>()?)?;
    // With the file `oci-layout`, new versions of Docker would read the index, and then not find the image by its short name.
    let mut tar = super::tar(&dist.folder.join(format!("strongroom-{}-image.tar", dist.version)));
    output(tar.arg("--directory").arg(&layout.0).args(["manifest.json", "index.json", "blobs"])).map(drop)
}

impl Layout {
    /// Writes the images, each of an architecture and its layers, and both lists of them.
    fn fill(&self, name: &str, images: &[(&str, [PathBuf; 2])]) -> Result<(), TaskError> {
        create_folder(self.0.join("blobs/sha256"))?;
        let (mut manifests, mut for_docker) = (Vec::new(), Vec::new());
        for &(architecture, ref archives) in images {
            let digests = archives.iter().map(|archive| digest(archive)).collect::<Result<Vec<_>, _>>()?;
            output(Command::new("gzip").args(["--no-name", "--fast"]).args(archives))?;
            let layers = archives.iter().map(|archive| self.add(LAYER, &archive.with_extension("tar.gz")));
            let layers = layers.collect::<Result<Vec<_>, _>>()?;
            let config = self.add_json(SETTINGS, &settings(architecture, &digests))?;
            let manifest =
                json!({ "schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": layers });
            let mut manifest = self.add_json(MANIFEST, &manifest)?;
            manifest["platform"] = json!({ "architecture": architecture, "os": "linux" });
            manifests.push(manifest);
            let mut tags = vec![format!("{name}-{architecture}")];
            if images.len() == 1 || architecture == "amd64" {
                tags.push(name.to_owned());
            }
            let layers: Vec<String> = layers.iter().map(path).collect();
            for_docker.push(json!({ "Config": path(&config), "RepoTags": tags, "Layers": layers }));
        }
        let mut all = self.add_json(INDEX, &index(&manifests))?;
        all["annotations"] = json!({ "org.opencontainers.image.ref.name": name });
        write(&self.0.join("index.json"), &index(&[all]).to_string())?;
        write(&self.0.join("manifest.json"), &json!(for_docker).to_string())
    }

    /// Moves a file into the image, and returns its descriptor.
    fn add(&self, media_type: &str, file: &Path) -> Result<Value, TaskError> {
        let size = fs::metadata(file).map_err(|error| cannot("read", file, &error))?.len();
        let descriptor = json!({ "mediaType": media_type, "digest": digest(file)?, "size": size });
        fs::rename(file, self.0.join(path(&descriptor))).map_err(|error| cannot("move", file, &error))?;
        Ok(descriptor)
    }

    fn add_json(&self, media_type: &str, content: &Value) -> Result<Value, TaskError> {
        let file = self.0.join("part.json");
        write(&file, &content.to_string())?;
        self.add(media_type, &file)
    }
}

/// Returns the archive with Debian's C library for a processor, and downloads it if it's missing.
pub(super) fn c_library(processor: Processor) -> Result<PathBuf, TaskError> {
    let archive = c_library_path(processor);
    if !archive.exists() {
        let options = [
            &format!("--architectures={}", processor.debian),
            "--variant=extract",
            "--include=libc6,libgcc-s1",
        ];
        bootstrap("get the C library for the container image", &options, &archive)?;
    }
    Ok(archive)
}

/// Has the next image download the C library again.
pub(super) fn forget_c_library(processor: Processor) {
    let _ = fs::remove_file(c_library_path(processor));
}

fn c_library_path(processor: Processor) -> PathBuf {
    target().join(format!("libc-{}.tar", processor.debian))
}

/// Makes the layers of a processor's image: the C library, and our files. No layer may have a path twice.
fn layers(stage: &Stage) -> Result<[PathBuf; 2], TaskError> {
    let [system, ours] = ["system.tar", "files.tar"].map(|layer| stage.folder.join(layer));
    copy(&c_library(stage.processor)?, &system)?;
    announce(&format!("build the container image for {}", stage.processor.name));
    let files = stage.subfolder("files")?;
    add_files(stage, &files)?;
    for (action, owner, paths) in
        [("--create", 0, &["etc", "tmp", "usr"][..]), ("--append", USER, &["var/lib/strongroom"])]
    {
        let mut tar = Command::new("tar");
        tar.args([action, &format!("--owner={owner}"), &format!("--group={owner}"), "--file"]).arg(&ours);
        output(tar.arg("--directory").arg(&files).args(paths))?;
    }
    Ok([system, ours])
}

/// Puts our files into a folder, as the image has them.
fn add_files(stage: &Stage, folder: &Path) -> Result<(), TaskError> {
    for path in ["etc", "tmp", "usr/lib", "var/lib/strongroom"] {
        create_folder(folder.join(path))?;
    }
    write(&folder.join("etc/passwd"), USERS)?;
    write(&folder.join("etc/group"), GROUPS)?;
    write(&folder.join("var/lib/strongroom/config.toml"), CONFIG)?;
    trust_store::add_to(folder)?;
    layout::fill(&folder.join("usr"), &stage.folder, &stage.folder)?;
    for (path, mode) in [("tmp", "1777"), ("var/lib/strongroom", "711")] {
        output(Command::new("chmod").arg(mode).arg(folder.join(path)))?;
    }
    Ok(())
}

/// The image's configuration (OCI Image Format Specification, "Image Configuration"), with Docker's health check.
fn settings(architecture: &str, digests: &[String]) -> Value {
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

fn index(manifests: &[Value]) -> Value {
    json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": manifests })
}

/// Returns the place in the archive of what a descriptor describes.
fn path(descriptor: &Value) -> String {
    format!("blobs/{}", descriptor["digest"].as_str().unwrap_or_default().replace(':', "/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_indexes_list_each_architecture() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path();
        let images = ["amd64", "arm64"].map(|architecture| {
            let layers = [1, 2].map(|number| folder.join(format!("{architecture}-{number}.tar")));
            for layer in &layers {
                write(layer, &layer.to_string_lossy()).unwrap();
            }
            (architecture, layers)
        });
        Layout(folder.to_owned()).fill("strongroom:1", &images).unwrap();
        let read =
            |name: &str| -> Value { serde_json::from_slice(&fs::read(folder.join(name)).unwrap()).unwrap() };
        let index = read(&path(&read("index.json")["manifests"][0]));
        let for_docker = read("manifest.json");
        for (at, (architecture, _)) in images.iter().enumerate() {
            let listed = &index["manifests"][at];
            let config = path(&read(&path(listed))["config"]);
            assert_eq!(listed["platform"]["architecture"], *architecture);
            assert_eq!(read(&config)["architecture"], *architecture);
            assert_eq!(for_docker[at]["Config"], config);
        }
        assert_eq!(for_docker[0]["RepoTags"], json!(["strongroom:1-amd64", "strongroom:1"]));
        assert_eq!(for_docker[1]["RepoTags"], json!(["strongroom:1-arm64"]));
    }
}
