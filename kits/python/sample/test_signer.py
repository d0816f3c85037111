from concurrent.futures import ThreadPoolExecutor

import pkcs11
import pytest

from signer import Signer, main


def test_a_signature_is_valid_for_its_document_only(strongroom, tmp_path):
    contract = tmp_path / "contract.txt"
    contract.write_bytes(b"I owe you 5")
    main([contract])
    signature = (tmp_path / "contract.txt.sig").read_bytes()
    with Signer() as signer:
        assert signer.is_valid(b"I owe you 5", signature)
        assert not signer.is_valid(b"I owe you 6", signature)


@pytest.mark.strongroom(nodes=3)
def test_signing_goes_on_while_a_node_fails(strongroom):
    with Signer() as signer, ThreadPoolExecutor() as background:
        failure = background.submit(strongroom.stop_node, 1)
        while not failure.done():
            assert signer.is_valid(b"contract", signer.sign(b"contract"))
        assert [node.state for node in strongroom.nodes] == ["running", "stopped", "running"]
        for _ in range(10):
            assert signer.is_valid(b"contract", signer.sign(b"contract"))


# Without arguments, the marker tries all calls.
@pytest.mark.strongroom_explore(calls=["C_GenerateKeyPair", "C_Logout"], failures=["error", "lost-reply"])
def test_signing_works_again_after_a_failure(strongroom, failure):
    try:
        with Signer() as signer:
            assert signer.is_valid(b"contract", signer.sign(b"contract"))
    except pkcs11.PKCS11Error:
        assert failure is not None
    strongroom.clear_plan()
    with Signer() as signer:
        assert signer.is_valid(b"contract", signer.sign(b"contract"))
