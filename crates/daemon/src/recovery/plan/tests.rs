//! Plans for images and installations that exist only as values.

use strongroom_cluster::Lineage;
use strongroom_daemon_control::{
    BackupInfo, BackupReason, BackupSource, BackupState, ClusterSelection, Selection,
};
use strongroom_daemon_home::{ListedCluster, ListedFile};

use super::*;
use crate::manager::apis::ClusterRecord;
use crate::recovery::inputs::{
    BackedUpCluster, BackedUpRecords, DataState, ExistingCluster, ExistingRecords, KeyComparison,
};

const MANAGED: &str = "cluster-aaaaaaaaaaa";

fn lineage(serial: &str) -> Lineage {
    Lineage { serial: serial.to_owned(), family: serial.into() }
}

/// Returns a backup of an installation. Each cluster's serial number is its name.
fn image(clusters: &[&str]) -> ArchiveInfo {
    let cluster = |name: &&str| BackedUpCluster {
        name: (*name).to_owned(),
        lineage: lineage(name),
        nodes: vec![0, 2],
        next_node: 3,
        object_count: 1,
        label: (*name).to_owned(),
        ..BackedUpCluster::default()
    };
    ArchiveInfo {
        id: "backup-image".to_owned(),
        created: 10,
        is_whole: true,
        has_own_keys: true,
        clusters: clusters.iter().map(cluster).collect(),
        ..ArchiveInfo::default()
    }
}

fn served(serial: &str, objects: u64) -> ExistingCluster {
    ExistingCluster::Served(working(serial, objects))
}

fn working(serial: &str, objects: u64) -> ServedCluster {
    ServedCluster {
        lineage: lineage(serial),
        label: serial.to_owned(),
        object_count: objects,
        is_shared: false,
    }
}

const fn damaged() -> ExistingCluster {
    ExistingCluster::Unavailable(DataState::Corrupt)
}

/// Returns an installation with clusters: the name, the serial number and the state of each.
fn home(clusters: &[(&str, &str, ExistingCluster)]) -> HomeState {
    let mut home = HomeState::default();
    for (name, serial, state) in clusters {
        home.clusters.insert((*name).to_owned(), state.clone());
        home.inventory.clusters.insert(
            (*name).to_owned(),
            ListedCluster { serial: Some((*serial).to_owned()), nodes: vec![4, 5], ..Default::default() },
        );
    }
    home
}

fn later_backup(cluster: &str) -> BackupInfo {
    BackupInfo {
        id: "backup-later".to_owned(),
        state: BackupState::Ready,
        cluster: cluster.to_owned(),
        serial: cluster.to_owned(),
        created: 20,
        millis: 0,
        reason: BackupReason::NodeRemoved,
        never_expires: false,
        delete_at: None,
        source: None,
        bytes: 1,
        users: 1,
        objects: 1,
        number: 2,
        cloudhsm_options: None,
        origin: None,
        parts: Default::default(),
    }
}

fn named(name: &str, source: Option<&str>) -> Selection {
    Selection::Cluster(ClusterSelection { source: source.map(str::to_owned), ..wanted(name) })
}

fn wanted(name: &str) -> ClusterSelection {
    ClusterSelection { name: name.to_owned(), source: None, nodes: 2, label: None }
}

fn plan(
    image: &ArchiveInfo,
    home: &HomeState,
    selection: &Selection,
    replace: bool,
) -> Result<Plan, RestorePlanError> {
    let request = RestoreRequest {
        source: BackupSource::Id(image.id.clone()),
        keys: None,
        selection: selection.clone(),
        replace,
        all_settings: false,
        is_dry_run: true,
    };
    super::plan(image, home, &request)
}

/// Describes the clusters of a plan in few words, or names the kind of refusal.
fn outcome(image: &ArchiveInfo, home: &HomeState, selection: &Selection, replace: bool) -> String {
    let step = |ClusterStep { index, options, occupant }: &ClusterStep| {
        let place = if options.is_in_place { "in place" } else { "cloned" };
        format!("{} {place} over {occupant:?} {:?}", image.clusters[*index].name, options.nodes)
    };
    match plan(image, home, selection, replace) {
        Ok(plan) => plan.clusters.iter().map(step).collect::<Vec<_>>().join("; "),
        Err(refusal) => format!("{refusal:?}").chars().take_while(char::is_ascii_alphabetic).collect(),
    }
}

#[test]
fn named_restore_takes_no_source_silently() {
    let two = image(&["default", "pay", "aws-kms"]);
    let one = image(&["default", "aws-kms"]);
    let new = HomeState::default();
    let hurt = home(&[("pay", "pay", damaged())]);
    let missing_parts = ArchiveInfo { missing_parts: hurt.inventory.clone(), ..one.clone() };
    for (image, home, selection, expected) in [
        (&two, &new, named("pay", None), "pay in place over Nothing [0, 2]"),
        (&two, &new, named("pay-old", None), "NoSource"),
        (&two, &new, named("pay-old", Some("pay")), "pay cloned over Nothing [0, 1]"),
        (&two, &new, named("pay-old", Some("other")), "NotInImage"),
        (&two, &hurt, named("pay", None), "pay in place over Damaged [4, 5]"),
        (&one, &new, named("clone", None), "default cloned over Nothing [0, 1]"),
        (&one, &hurt, named("pay", None), "NoSource"),
        (&missing_parts, &new, named("pay", None), "NoSource"),
        (&one, &hurt, named("pay", Some("default")), "default cloned over Namesake [0, 1]"),
        (&one, &new, named("aws-private-ca", None), "NotInImage"),
        (&one, &new, named("aws-kms", Some("default")), "NotInImage"),
    ] {
        assert_eq!(outcome(image, home, &selection, false), expected, "{selection:?}");
    }
    let refusal = plan(&two, &new, &named("pay-old", None), false).unwrap_err().to_string();
    assert!(refusal.contains("--cluster default or --cluster pay."), "{refusal}");
}

#[test]
fn restore_replaces_only_what_has_nothing_to_lose() {
    let image = image(&["pay"]);
    let intact = ExistingCluster::Unavailable(DataState::Intact { advice: "advice".to_owned() });
    let shared = ExistingCluster::Served(ServedCluster { is_shared: true, ..working("other", 0) });
    let over = |former| format!("pay in place over {former}");
    // The results are for everything and for the named cluster, each without and with --replace.
    for (serial, state, expected) in [
        ("pay", served("pay", 1), ["", "", "Exists", "HasObjects"]),
        ("other", served("other", 1), ["OtherData", "OtherData", "Exists", "HasObjects"]),
        (
            "other",
            served("other", 0),
            ["NeedsReplace", &over("Empty [0, 2]"), "Exists", &over("Empty [0, 2]")],
        ),
        ("other", shared, ["NeedsReplace", "InEtcd", "Exists", "InEtcd"]),
        ("pay", intact, ["Intact", &over("Damaged [4, 5]"), "Intact", &over("Damaged [4, 5]")]),
        ("other", damaged(), ["Namesake", &over("Namesake [0, 2]"), "Namesake", &over("Namesake [0, 2]")]),
    ] {
        let home = home(&[("pay", serial, state)]);
        let results = [Selection::Everything, named("pay", None)]
            .map(|selection| [false, true].map(|replace| outcome(&image, &home, &selection, replace)));
        assert_eq!(results.as_flattened(), expected, "{:?}", home.clusters);
    }
}

#[test]
fn image_without_names_keeps_the_serial_number_only_once() {
    let mut image = image(&["old"]);
    image.clusters[0] = BackedUpCluster { lineage: lineage("old"), ..BackedUpCluster::default() };
    let original = home(&[("default", "old", served("old", 1))]);
    assert_eq!(outcome(&image, &original, &Selection::Everything, false), "NoName");
    assert_eq!(outcome(&image, &original, &named("clone", None), false), " cloned over Nothing [0, 1]");
    assert_eq!(outcome(&image, &home(&[]), &named("default", None), false), " in place over Nothing [0, 1]");
}

#[test]
fn api_cluster_never_comes_back_over_its_newest_backup() {
    let image =
        ArchiveInfo { apis: [(AwsApi::CloudHsm, BackedUpRecords::WithData)].into(), ..image(&[MANAGED]) };
    let mut home = HomeState { backups: vec![later_backup(MANAGED)], ..HomeState::default() };
    home.apis.insert(AwsApi::CloudHsm, ExistingRecords::Unavailable(DataState::Corrupt));
    for selection in [Selection::Everything, Selection::Only(Part::Api(AwsApi::CloudHsm))] {
        let plan = plan(&image, &home, &selection, false).unwrap();
        assert_eq!(plan.restored(), [Part::Api(AwsApi::CloudHsm)]);
        assert_eq!(plan.skipped, [(MANAGED.to_owned(), Skip::NewerBackup("backup-later".to_owned()))]);
    }

    home.apis.insert(AwsApi::CloudHsm, ExistingRecords::WithData);
    home.api_clusters.insert(MANAGED.to_owned(), ClusterRecord::WithoutHsms);
    assert_eq!(plan(&image, &home, &Selection::Everything, false).unwrap().skipped[0].1, Skip::Deleted);
    // With HSMs in its record it's missing, and the user has chosen this point in time.
    home.api_clusters.insert(MANAGED.to_owned(), ClusterRecord::WithHsms);
    let summary = plan(&image, &home, &Selection::Everything, false).unwrap().report(&image, &home).plan;
    assert_eq!(summary.restored, [Part::Cluster(MANAGED.to_owned())]);
    assert!(summary.lost.iter().any(|lost| lost.contains("backup-later")), "{summary:?}");
}

#[test]
fn root_keys_are_adopted_only_if_nothing_needs_the_present_ones() {
    let image = ArchiveInfo { has_own_keys: false, ..image(&["default"]) };
    let with_records =
        HomeState { apis: [(AwsApi::Kms, ExistingRecords::WithData)].into(), ..HomeState::default() };
    let fixed_keys =
        KeyComparison { conflicting_source: Some("a command".to_owned()), ..KeyComparison::default() };
    // The results are whether everything, and whether the named cluster, adopts them.
    for (home, of_everything, of_named) in [
        (home(&[]), true, true),
        (home(&[("default", "new", served("new", 0))]), true, true),
        (home(&[("unused", "new", served("new", 0))]), true, false),
        (home(&[("used", "new", served("new", 1))]), false, false),
        (home(&[("hurt", "new", damaged())]), false, false),
        (with_records, false, false),
        (HomeState { backups: vec![later_backup("gone")], ..HomeState::default() }, false, false),
        (HomeState { uses_etcd: true, ..HomeState::default() }, false, false),
        (HomeState { keys: fixed_keys, ..HomeState::default() }, false, false),
    ] {
        let everything = plan(&image, &home, &Selection::Everything, true).ok().map(|plan| plan.keys);
        assert_eq!(everything, of_everything.then_some(KeyStep::Adopt), "{home:?}");
        let keys = plan(&image, &home, &named("default", None), true).unwrap().keys;
        assert_eq!(keys, if of_named { KeyStep::Adopt } else { KeyStep::Keep }, "{home:?}");
    }
}

#[test]
fn service_cluster_comes_with_its_records_unless_they_work() {
    let image = ArchiveInfo {
        apis: [(AwsApi::Kms, BackedUpRecords::WithData)].into(),
        ..image(&["default", "aws-kms"])
    };
    let cluster = Part::Cluster("aws-kms".to_owned());
    let mut home = HomeState::default();
    let restored =
        |home: &HomeState| plan(&image, home, &named("aws-kms", None), false).map(|plan| plan.restored());
    assert_eq!(restored(&home), Ok(vec![cluster.clone(), Part::Api(AwsApi::Kms)]));
    home.apis.insert(AwsApi::Kms, ExistingRecords::WithData);
    assert_eq!(restored(&home), Ok(vec![cluster]));
    home.free_bytes = Some(MIB);
    assert!(matches!(restored(&home), Err(RestorePlanError::NoSpace { .. })));
    home.clusters.insert("aws-kms".to_owned(), served("aws-kms", 3));
    assert_eq!(restored(&home), Err(RestorePlanError::Exists));
    assert_eq!(outcome(&image, &home, &Selection::Only(Part::Api(AwsApi::PrivateCa)), false), "NotInImage");
}

#[test]
fn copy_gets_a_label_of_its_own_or_a_warning() {
    let image = ArchiveInfo { is_whole: false, ..image(&["pay"]) };
    let beside_source = home(&[("pay", "pay", served("pay", 1))]);

    for (home, label, expected) in [
        (&home(&[]), None, ("pay", 0)),
        (&beside_source, None, ("copy", 0)),
        (&beside_source, Some("pay"), ("pay", 1)),
    ] {
        let selection =
            Selection::Cluster(ClusterSelection { label: label.map(str::to_owned), ..wanted("copy") });
        let report = plan(&image, home, &selection, false).unwrap().report(&image, home);
        assert_eq!((report.plan.cluster.unwrap().label.as_str(), report.warnings.len()), expected);
    }
}

#[test]
fn cluster_gets_its_former_nodes_or_a_warning() {
    let image = image(&["pay"]);
    let mut home = home(&[("pay", "pay", damaged())]);
    home.inventory.clusters.get_mut("pay").unwrap().nodes = vec![1, 2, 3, 7];
    let all = Selection::Cluster(ClusterSelection { nodes: 4, ..wanted("pay") });
    assert_eq!(outcome(&image, &home, &all, false), "pay in place over Damaged [1, 2, 3, 7]");

    let warnings = plan(&image, &home, &named("pay", None), false).unwrap().warnings(&image, &home);
    assert_eq!(
        warnings,
        ["The number of nodes of cluster pay changes from 4 to 2: use --nodes to choose the number"]
    );
}

#[test]
fn named_restore_needs_space_only_for_its_cluster() {
    let mut image = ArchiveInfo { size_bytes: 100 * MIB, ..image(&["large", "small"]) };
    image.clusters[0].size_bytes = image.size_bytes;
    let home = HomeState { free_bytes: Some(20 * MIB), ..HomeState::default() };

    assert_eq!(outcome(&image, &home, &named("large", None), false), "NoSpace");
    assert_eq!(outcome(&image, &home, &named("small", None), false), "small in place over Nothing [0, 2]");
}

#[test]
fn other_ca_stays_with_a_warning_while_a_cluster_works() {
    let image = ArchiveInfo { files: [(ListedFile::CustomerCa, b"former"[..].into())].into(), ..image(&[]) };

    for (state, expected) in [(served("pay", 1), (0, 1)), (damaged(), (1, 0))] {
        let mut home = home(&[("pay", "pay", state)]);
        home.files.insert(ListedFile::CustomerCa, b"present"[..].into());
        let files = plan(&image, &home, &Selection::Everything, false).unwrap().files;
        assert_eq!((files.listed.len(), files.warnings.len()), expected);
    }
}
