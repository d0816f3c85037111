//! `strongroom configure`: what it says and what it writes.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::thread::JoinHandle;

use serde_json::{Value, json};
use strongroom_testkit::{Cluster, Finished, run_any, strongroom};
use strongroom_tests::workbench::Workbench;

use crate::tls::{single, users, without_home};

/// `strongroom configure ARGUMENTS`, in an environment that names no home.
fn configure(cluster: &Cluster, arguments: &[&str]) -> Finished {
    let mut command = cluster.strongroom(&[&["configure"], arguments].concat());
    let mut command = without_home(&mut command);
    for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_ENDPOINT_URL"] {
        command.env_remove(name);
    }
    run_any(&mut command)
}

fn data(finished: Finished) -> Value {
    let said: Value = serde_json::from_str(&finished.expect_success().stdout()).expect("JSON");
    said["data"].clone()
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a path that is text")
}

#[test]
fn module_reads_cloudhsm_config_from_configure() {
    let cluster = single();
    let file = cluster.folder().join("cloudhsm-pkcs11.cfg");
    let ca = cluster.ca();
    let said = data(configure(
        &cluster,
        &[
            "-a",
            cluster.addresses()[0],
            "--hsm-ca-cert",
            text(&ca),
            "--cluster-id",
            "default",
            "--config",
            text(&file),
        ],
    ));
    assert_eq!(said["clusters"][0]["cluster_id"], "default");
    data(configure(&cluster, &["--disable-key-availability-check", "--config", text(&file)]));
    let log = cluster.folder().join("module.log");
    data(configure(
        &cluster,
        &[
            "--log-level",
            "debug",
            "--log-file",
            text(&log),
            "--log-rotation",
            "daily",
            "--default-retry-mode",
            "off",
            "--config",
            text(&file),
        ],
    ));
    let (host, port) = cluster.addresses()[0].rsplit_once(':').expect("an address");
    let written: Value = serde_json::from_slice(&fs::read(&file).expect("a file")).expect("JSON");
    let address_time = written["strongroom"]["address_time"].as_str().expect("a time");
    let expected = json!({
        "strongroom": { "addresses": [format!("{host}:{port}")], "address_time": address_time },
        "clusters": [{ "type": "hsm1", "cluster": {
            "hsm_ca_file": ca,
            "cluster_id": "default",
            "options": { "disable_key_availability_check": true, "retry_mode": "off" },
            "servers": [{ "hostname": host, "port": port.parse::<u16>().expect("a port"), "enable": true }],
        }}],
        "logging": { "log_type": "file", "log_file": log, "log_level": "debug", "log_interval": "daily" },
    });
    assert_eq!(written, expected);

    users(&cluster, &file).expect_success();
    let bench = Workbench::new(&cluster);
    let mut tool = cluster.command("pkcs11-tool");
    tool.env("STRONGROOM_CONFIG", &file).arg("--module").arg(cluster.module());
    let made = run_any(tool.args([
        "--login",
        "--pin",
        cluster.pin(),
        "--keypairgen",
        "--key-type",
        "EC:prime256v1",
        "--id",
        "07",
    ]));
    made.expect_success();
    assert!(bench.objects().iter().any(|object| object.field("ID") == "07"), "it's in the cluster");
    // A file for each day, which may have passed by now: its name ends in the day.
    let logs = |interval: &str, period: &str| {
        let rotation = ["--log-rotation", interval, "--log-level", "trace", "--config", text(&file)];
        data(configure(&cluster, &rotation));
        let mut tool = cluster.command("pkcs11-tool");
        run_any(tool.env("STRONGROOM_CONFIG", &file).arg("--module").arg(cluster.module()).arg("-L"));
        let day = run_any(cluster.command("date").args(["-u", period])).stdout();
        let named = cluster.folder().join(format!("module.log{}", day.trim()));
        fs::read_to_string(&named).is_ok_and(|logged| logged.contains("trace: C_"))
    };
    for (interval, period) in [("daily", "+.%Y-%m-%d"), ("hourly", "+.%Y-%m-%d-%H"), ("never", "+")] {
        // The clock may strike in between, once.
        assert!(logs(interval, period) || logs(interval, period), "{interval}");
    }
}

#[test]
fn client_toml_keeps_what_isnt_said_and_has_clusters_by_name() {
    let cluster = single();
    let file = cluster.folder().join("new/client.toml");
    let (ca, config) = (cluster.ca(), ["--config", text(&file)].map(str::to_owned));
    let config: Vec<&str> = config.iter().map(String::as_str).collect();
    let at = cluster.addresses()[0];
    data(configure(&cluster, &[&["-a", at, "--hsm-ca-cert", text(&ca)], &config[..]].concat()));
    users(&cluster, &file).expect_success();
    let by_hand =
        fs::read_to_string(&file).expect("a file").replace("[[cluster]]\n", "[[cluster]]\nspin_us = 7\n");
    fs::write(&file, &by_hand).expect("a file");
    data(configure(&cluster, &[&["--enable-key-availability-check"], &config[..]].concat()));
    let now = fs::read_to_string(&file).expect("a file");
    assert!(now.contains("spin_us = 7") && now.contains("key_availability_check = true"), "{now}");

    let add = |id: &str| {
        configure(
            &cluster,
            &[&["add-cluster", "--cluster-id", id, "-a", at, "--hsm-ca-cert", text(&ca)], &config[..]]
                .concat(),
        )
    };
    data(add("default"));
    assert!(add("default").expect_failure().stdout().contains("cluster default already exists"));
    let vague = configure(&cluster, &[&["-a", at], &config[..]].concat()).expect_failure().stdout();
    assert!(vague.contains("select one with --cluster-id"), "{vague}");
    let unknown = configure(&cluster, &[&["-a", at, "--cluster-id", "x"], &config[..]].concat())
        .expect_failure()
        .stdout();
    assert!(unknown.contains("has no cluster x"), "{unknown}");
    data(configure(&cluster, &[&["remove-cluster", "--cluster-id", "default"], &config[..]].concat()));
    assert!(!fs::read_to_string(&file).expect("a file").contains("cluster_id"));
}

#[test]
fn invalid_configuration_is_not_written() {
    let cluster = single();
    let file = cluster.folder().join("client2.toml");
    let ca = cluster.ca();
    for (arguments, expected) in [
        (&["-a", "not an address", "--hsm-ca-cert", text(&ca)][..], "isn't the address of a node"),
        (&["-a", "127.0.0.9", "--hsm-ca-cert", "/none.crt"], "/none.crt can't be read"),
        (
            &["-a", "127.0.0.9", "--hsm-ca-cert", text(&ca), "--server-client-cert-file", "x"],
            "--server-client-key-file",
        ),
        (&["-a", "127.0.0.9", "--hsm-ca-cert", text(&ca), "--log-level", "info"], "STRONGROOM_LOG"),
        (&["--cluster-id", "c", "--endpoint", "ftp://127.0.0.1:1"], "is served over HTTP or HTTPS"),
        (&["--cluster-id", "c", "--endpoint", "http://127.0.0.1:1"], "doesn't respond"),
        (&["--cluster-id", "c", "--endpoint", "http://192.0.2.1:1"], "AWS_ACCESS_KEY_ID"),
        (&["remove-cluster", "--cluster-id", "c"], "has no cluster c"),
        (&["-a", "127.0.0.9", "--disable-validate-key-at-init"], "needs no extra call"),
        (&["-a", "127.0.0.9", "--hsm-ca-cert", text(&ca), "--log-rotation", "daily"], "CloudHSM's own file"),
    ] {
        let said =
            configure(&cluster, &[arguments, &["--config", text(&file)]].concat()).expect_failure().stdout();
        assert!(said.contains(expected), "{arguments:?}: {said}");
        assert!(!file.exists(), "{arguments:?}");
    }
}

/// Starts an AWS API that answers one call with the cluster's node. Returns its address, and the thread that returns the call.
fn control_plane(cluster: &Cluster) -> (String, JoinHandle<String>) {
    let (host, _) = cluster.addresses()[0].rsplit_once(':').expect("an address");
    let answer =
        json!({ "Clusters": [{ "ClusterId": "default", "Hsms": [{ "State": "ACTIVE", "EniIp": host }] }] })
            .to_string();
    let api = TcpListener::bind("127.0.0.1:0").expect("a port");
    let endpoint = format!("http://{}", api.local_addr().expect("an address"));
    let asked = std::thread::spawn(move || {
        let (mut client, _) = api.accept().expect("a client");
        let mut request = Vec::new();
        let mut part = [0; 4096];
        while !String::from_utf8_lossy(&request).contains("}}") {
            let read = client.read(&mut part).expect("a request");
            request.extend_from_slice(&part[..read]);
        }
        let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", answer.len());
        client.write_all((head + &answer).as_bytes()).expect("a client that reads");
        String::from_utf8(request).expect("text")
    });
    (endpoint, asked)
}

#[test]
fn the_control_plane_is_asked_for_addresses() {
    let cluster = single();
    let file = cluster.folder().join("asked.toml");
    let (endpoint, asked) = control_plane(&cluster);
    let ca = cluster.ca();
    data(configure(
        &cluster,
        &[
            "--cluster-id",
            "default",
            "--endpoint",
            &endpoint,
            "--hsm-ca-cert",
            text(&ca),
            "--config",
            text(&file),
        ],
    ));
    let request = asked.join().expect("a request");
    assert!(request.contains("x-amz-target: BaldrApiService.DescribeClusters"), "{request}");
    assert!(request.ends_with(r#"{"Filters":{"clusterIds":["default"]}}"#), "{request}");
    assert!(!request.contains("authorization"), "nobody has signed it: {request}");
    users(&cluster, &file).expect_success();
}

/// Runs the program under the name of one of AWS's tools, with a umask that would hide files from other users.
fn tool(cluster: &Cluster, name: &str, file: &Path, endpoint: &str, arguments: &[&str]) -> Finished {
    let link = cluster.folder().join(name);
    if !link.exists() {
        symlink(strongroom(), &link).expect("a link");
    }
    let mut command = cluster.command("sh");
    command.args(["-c", "umask 077 && exec \"$@\"", "sh"]).arg(link).args(arguments);
    run_any(command.env("CLOUDHSM_CONFIG_FILENAME", file).env("AWS_ENDPOINT_URL_CLOUDHSM_V2", endpoint))
}

#[test]
fn aws_tool_names_write_library_config() {
    let cluster = single();
    let (endpoint, asked) = control_plane(&cluster);
    let read =
        |file: &Path| -> Value { serde_json::from_slice(&fs::read(file).expect("a file")).expect("JSON") };
    let mode = |path: &Path| fs::metadata(path).expect("a file").permissions().mode() & 0o777;
    let own_before = fs::read(cluster.config()).expect("a file");

    // The name has no ending that tells the format.
    let file = cluster.folder().join("engine/settings");
    let engine = |arguments: &[&str]| tool(&cluster, "configure-dyn", &file, &endpoint, arguments);
    let said = data(engine(&["--hsm-ca-cert", text(&cluster.ca())]));
    assert_eq!(said["missing"], "the library can't use it until you run:  configure-dyn -a ADDRESS");
    data(engine(&["--cluster-id", "default", "--region", "eu-west-1"]));
    asked.join().expect("a request");
    let said = data(engine(&["--log-level", "info", "--log-type", "file", "--disable-validate-key-at-init"]));
    assert_eq!(said["clusters"][0]["nodes"], json!(cluster.addresses()));
    let log =
        json!({ "log_level": "info", "log_type": "file", "log_file": "/opt/cloudhsm/run/cloudhsm-dyn.log" });
    assert_eq!(read(&file)["logging"], log);
    assert_eq!([mode(&file), mode(&cluster.folder().join("engine"))], [0o644, 0o755]);
    let refused = engine(&["--hsm-ca-cert", "/none.crt"]).expect_failure().stdout();
    assert!(refused.contains("run `configure-dyn` with --hsm-ca-cert"), "{refused}");

    // AWS's guide names no CA: it's customerCA.crt beside the file, which may come later.
    for name in ["configure-jce", "configure-ksp", "configure-openssl-provider", "configure-pkcs11"] {
        let file = cluster.folder().join(format!("{name}.d/library.cfg"));
        let run = |arguments: &[&str]| data(tool(&cluster, name, &file, &endpoint, arguments));
        run(&["-a", cluster.addresses()[0]]);
        let said = run(&["--disable-key-availability-check"]);
        assert!(said["missing"].as_str().is_some_and(|missing| missing.contains("customerCA.crt")), "{said}");
        fs::copy(cluster.ca(), file.with_file_name("customerCA.crt")).expect("a copy");
        users(&cluster, &file).expect_success();
    }

    let file = cluster.folder().join("configure-ksp.d/library.cfg");
    let before = read(&file);
    data(tool(&cluster, "configure-ksp", &file, &endpoint, &["--enable-sdk3-compatibility-mode"]));
    assert_eq!(read(&file), before);

    let file = cluster.folder().join("configure-jce.d/library.cfg");
    let java = |arguments: &[&str]| tool(&cluster, "configure-jce", &file, &endpoint, arguments);
    let said = data(java(&["--enable-clear-key-extraction-in-software", "--enable-ecdh-without-kdf"]));
    assert_eq!(said["note"], Value::Null);
    data(java(&["--disable-ecdh-without-kdf", "--log-rotation", "weekly"]));
    let options = json!({
        "disable_key_availability_check": true,
        "enable_clear_key_extraction_in_software": true,
        "enable_ecdh_without_kdf": false,
    });
    assert_eq!(read(&file)["clusters"][0]["cluster"]["options"], options);
    assert!(java(&["--version"]).expect_success().stdout().starts_with("configure-jce 5.18.0 (strongroom "));
    let module = |option| tool(&cluster, "configure-pkcs11", &file, &endpoint, &[option]);
    let refused = module("--enable-clear-key-extraction-in-software").expect_failure().stdout();
    assert!(refused.contains("SunPKCS11"), "{refused}");
    data(module("--enable-ecdh-without-kdf"));
    assert_eq!(read(&file)["clusters"][0]["cluster"]["options"]["enable_ecdh_without_kdf"], true);
    assert_eq!(fs::read(cluster.config()).expect("a file"), own_before);
}
