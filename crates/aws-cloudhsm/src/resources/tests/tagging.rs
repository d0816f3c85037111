//! Tests of tags.

use strongroom_model::BackupReason;

use super::super::DataPlane as _;
use super::*;

fn add(world: &World, id: &str, tags: Vec<Tag>) -> Result<(), Exception> {
    world
        .resources()
        .tag_resource(&ann(), TagResourceInput { resource_id: id.parse().unwrap(), tag_list: tags })
}

fn list(world: &World, id: &str, max_results: Option<u32>) -> Vec<Tag> {
    let (mut tags, mut next_token) = (Vec::new(), None);
    loop {
        let input = ListTagsInput { resource_id: id.parse().unwrap(), next_token, max_results };
        let output = world.resources().list_tags(&ann(), input).unwrap();
        assert!(output.items.len() <= max_results.unwrap_or(100) as usize);
        tags.extend(output.items);
        next_token = output.next_token;
        if next_token.is_none() {
            return tags;
        }
    }
}

#[test]
fn clusters_and_backups_have_tags_by_key() {
    let world = World::new();
    let input = CreateClusterInput { tag_list: Some(vec![tag("b", "1"), tag("a", "2")]), ..create_input() };
    let cluster = world.resources().create_cluster(&ann(), input).unwrap();
    assert_eq!(cluster.tag_list, [tag("a", "2"), tag("b", "1")]);
    let active = world.active(&ann());
    let backup = world.backups(&ann())[0].backup_id.clone();
    for id in [cluster.cluster_id.as_str(), active.as_str(), backup.as_str()] {
        add(&world, id, vec![tag("b", "new"), tag("c", "")]).unwrap();
        let tags = list(&world, id, Some(1));
        assert_eq!(tags, list(&world, id, None));
        assert!(tags.contains(&tag("b", "new")) && tags.contains(&tag("c", "")));
        let tag_key_list = ["c", "nothing"].map(|key| key.parse().unwrap()).to_vec();
        let input = UntagResourceInput { resource_id: id.parse().unwrap(), tag_key_list };
        world.resources().untag_resource(&ann(), input.clone()).unwrap();
        world.resources().untag_resource(&ann(), input).unwrap();
        assert!(!list(&world, id, None).contains(&tag("c", "")));
    }
    assert_eq!(world.cluster(&ann(), &cluster.cluster_id).tag_list, [tag("a", "2"), tag("b", "new")]);
    assert_eq!(world.backups(&ann())[0].tag_list, [tag("b", "new")]);
}

#[test]
fn a_backup_has_the_tags_that_its_cluster_had_when_it_was_made() {
    let mut world = World::new();
    let id = world.active(&ann());
    let back_up = |world: &World| world.plane.back_up(id.as_str(), BackupReason::NodeAdded).unwrap().id;
    let tags_of = |world: &World, backup: &str| list(world, backup, None);
    let untagged = world.backups(&ann())[0].backup_id.to_string();
    add(&world, id.as_str(), vec![tag("team", "pay")]).unwrap();
    let first = back_up(&world);
    add(&world, id.as_str(), vec![tag("team", "other")]).unwrap();
    let second = back_up(&world);
    assert_eq!(tags_of(&world, &first), [tag("team", "pay")]);
    assert_eq!(tags_of(&world, &second), [tag("team", "other")]);

    let tag_key_list = vec!["team".parse().unwrap()];
    let input = UntagResourceInput { resource_id: first.parse().unwrap(), tag_key_list };
    world.resources().untag_resource(&ann(), input).unwrap();
    world.restart();
    assert!(tags_of(&world, &untagged).is_empty() && tags_of(&world, &first).is_empty());
    assert_eq!(tags_of(&world, &second), [tag("team", "other")]);
}

#[test]
fn resource_has_at_most_50_distinct_tags() {
    let world = World::new();
    let id = world.create(&ann()).cluster_id;
    let many = |count: usize| (0..count).map(|at| tag(&format!("key{at:02}"), "v")).collect::<Vec<_>>();
    add(&world, id.as_str(), many(50)).unwrap();
    add(&world, id.as_str(), many(3)).unwrap();
    refused(add(&world, id.as_str(), vec![tag("one more", "v")]), LIMIT, "the maximum is 50");
    refused(add(&world, id.as_str(), vec![tag("a", "1"), tag("a", "2")]), TAG, "twice");
    refused(add(&world, id.as_str(), vec![tag("aws:a", "1")]), TAG, "aws:");
    assert_eq!(list(&world, id.as_str(), Some(7)), many(50));
    let input = CreateClusterInput { tag_list: Some(vec![tag("AWS:a", "1")]), ..create_input() };
    refused(world.resources().create_cluster(&ann(), input), TAG, "aws:");
}
