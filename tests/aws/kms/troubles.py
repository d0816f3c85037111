"""`strongroom status` shows that KMS can't rotate a key, until the rotation succeeds."""

import os
import subprocess

from common import client, until

TROUBLE = "KMS can't do its background work"
LATER = '[[fault]]\nclock = "+91d"\n'


def strongroom(*arguments, stdin=""):
    return subprocess.check_output([os.environ["STRONGROOM"], *arguments], input=stdin, text=True, timeout=60)


def status():
    return strongroom("status", "--human")


kms = client()
key = kms.create_key()["KeyMetadata"]["KeyId"]
kms.enable_key_rotation(KeyId=key, RotationPeriodInDays=90)
strongroom("up", "--cluster", "other")
assert TROUBLE not in status()

strongroom("fault", "load", "-", "--cluster", "aws-kms", stdin='[[fault]]\nfull = "disk"\n' + LATER)
until("the trouble", lambda: TROUBLE in status())
shown = status()
assert [line.split()[0] for line in shown.splitlines() if TROUBLE in line] == ["aws-kms"], shown
print(shown)

strongroom("fault", "load", "-", "--cluster", "aws-kms", stdin=LATER)
until("the rotation", lambda: kms.list_key_rotations(KeyId=key)["Rotations"])
until("the end of the trouble", lambda: TROUBLE not in status())
