"""Faults of the clusters in which KMS and Private CA have their keys, and seed files for KMS."""

from __future__ import annotations

import json
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from strongroom import Cluster, StrongroomError

pytestmark = pytest.mark.strongroom(nodes=1, options=["--aws"])

DOWN = "DependencyTimeoutException"


def call(cluster: Cluster, operation: str, attempt: int = 1, **members: object) -> Any:
    """Makes a single attempt. An SDK's retries would hide a control that takes effect late."""
    headers = {"X-Amz-Target": f"TrentService.{operation}", "Content-Type": "application/x-amz-json-1.1"}
    headers |= {"amz-sdk-invocation-id": operation, "amz-sdk-request": f"attempt={attempt}"}
    address = urlsplit(cluster.environment["AWS_ENDPOINT_URL_KMS"]).netloc
    with closing(HTTPConnection(address, timeout=60)) as connection:
        connection.request("POST", "/", json.dumps(members), headers)
        return json.load(connection.getresponse())


def test_kms_down_holds_before_the_first_call_and_spares_the_plan(strongroom: Cluster) -> None:
    strongroom.load_plan({"function": "kms:*", "delay": "1ms"})
    with strongroom.kms_down():
        assert strongroom.plan[0].matched == 0
        assert call(strongroom, "CreateKey")["__type"] == DOWN
    assert "KeyMetadata" in call(strongroom, "CreateKey")


def test_kms_down_takes_effect_on_entering_and_leaving(strongroom: Cluster) -> None:
    key = call(strongroom, "CreateKey")["KeyMetadata"]["KeyId"]
    blob = call(strongroom, "Encrypt", KeyId=key, Plaintext="aGk=")["CiphertextBlob"]
    with pytest.raises(KeyError, match="from the block"), strongroom.kms_down():
        raise KeyError("from the block")
    # The connections of KMS are stale now, and it can't repeat a key generation.
    assert "KeyMetadata" in call(strongroom, "CreateKey")
    strongroom.stop_node(0, cluster="aws-kms")
    with strongroom.kms_down():
        assert call(strongroom, "Decrypt", CiphertextBlob=blob)["__type"] == DOWN
        assert "KeyMetadata" in call(strongroom, "DescribeKey", KeyId=key)
    assert call(strongroom, "Decrypt", CiphertextBlob=blob)["Plaintext"] == "aGk="
    assert [node.state for node in strongroom.nodes_of("aws-kms")] == ["stopped", "running"]


def test_node_methods_change_only_the_named_cluster(strongroom: Cluster) -> None:
    name = "aws-private-ca"
    strongroom.restart(cluster=name)
    strongroom.remove_node(strongroom.add_node(cluster=name), cluster=name)
    strongroom.delay(0, 0.1, cluster=name)
    strongroom.drop_calls(0, 5, cluster=name)
    strongroom.throttle(0, 5, cluster=name)
    strongroom.hang(0, cluster=name)
    strongroom.cut(1, cluster=name)
    assert [len(node.faults) for node in strongroom.nodes_of(name)] == [4, 1]
    assert [node.faults for node in strongroom.nodes] == [[]]
    strongroom.heal(1, cluster=name)
    strongroom.clear_faults(cluster=name)
    assert [node.faults for node in strongroom.nodes_of(name)] == [[], []]


def test_attempts_limits_a_fault_to_the_first_attempts(strongroom: Cluster) -> None:
    with strongroom.faults({"function": "kms:ListKeys", "return": "ThrottlingException", "attempts": 2}):
        errors = [call(strongroom, "ListKeys", attempt).get("__type") for attempt in (1, 2, 3)]
    assert errors == ["ThrottlingException", "ThrottlingException", None]


@pytest.mark.strongroom(nodes=1)
def test_kms_down_without_aws_names_the_option(strongroom: Cluster) -> None:
    with pytest.raises(StrongroomError, match=r'add options=\["--aws"\]'), strongroom.kms_down():
        pass


def test_ignored_alias_of_a_seed_file_is_reported(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    seed = tmp_path / "kms.yaml"
    seed.write_text("Keys: []\nAliases: [{AliasName: alias/lost, TargetKeyId: other}]\n")

    with Cluster(nodes=1, options=["--aws", "--kms-seed", str(seed)]):
        assert f"Strongroom: warning: {seed}: line 2: alias/lost is ignored" in capsys.readouterr().err
