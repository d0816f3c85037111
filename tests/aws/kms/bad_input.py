"""Every member of every operation that boto3's model has: missing, of another type, out of the model's own bounds. The daemon refuses
each with a message that names the member, and nothing has changed."""

import json

from common import client
from wrong_members import call, error_for, of_other_types, out_of_bounds, places, put

# Valid texts for patterns.
SAMPLES = {
    "AliasNameType": "alias/x", "CloudHsmClusterIdType": "cluster-abcdefg2345", "GrantNameType": "x", "PrincipalIdType": "111111111111",
    "ServicePrincipalType": "s3.amazonaws.com", "SourceArnType": "arn:aws:s3:us-east-1:111111111111:x", "PolicyType": "{}",
    "RegionType": "eu-west-1", "XksProxyUriEndpointType": "https://proxy.example", "XksProxyUriPathType": "/kms/xks/v1",
    "XksProxyVpcEndpointServiceNameType": "com.amazonaws.vpce.us-east-1.vpce-svc-0123456789abcdef0", "AccountIdType": "111111111111",
    "XksProxyAuthenticationAccessKeyIdType": "A" * 20, "XksProxyAuthenticationRawSecretAccessKeyType": "a" * 43,
    "BackingKeyIdType": "0" * 64, "KeyStorePasswordType": "secret1",
}

kms = client()
key = kms.create_key()["KeyMetadata"]["KeyId"]
count = 0


def sample(shape):
    """A valid value."""
    if shape.type_name == "structure":
        return {name: sample(member) for name, member in shape.members.items()}
    if shape.type_name == "list":
        return [sample(shape.member)]
    if shape.type_name == "map":
        return {"a": "b"}
    if shape.type_name == "string":
        least = shape.metadata.get("min") or 1
        return shape.enum[0] if shape.enum else SAMPLES.get(shape.name, "1" * least)
    return {"blob": "AAAA", "boolean": False, "timestamp": 1, "integer": max(shape.metadata.get("min", 1), 7)}[shape.type_name]


def everything():
    return [kms.list_keys()["Keys"], kms.list_aliases()["Aliases"], kms.describe_custom_key_stores()["CustomKeyStores"],
            kms.describe_key(KeyId=key)["KeyMetadata"], kms.get_key_policy(KeyId=key)["Policy"]]


def refused(operation, request, name, exception="ValidationException", text="message"):
    global count
    count += 1
    status, answer = call("TrentService", operation, request)
    context = f"{operation} {json.dumps(request)[:300]}: {status} {json.dumps(answer)[:500]}"
    assert status == 400 and answer["__type"] == exception, context
    assert name in answer[text] and len(answer[text]) > 20, context


before = everything()
operations = kms.meta.service_model.operation_names
assert len(operations) == 56
for operation in operations:
    shape = kms.meta.service_model.operation_model(operation).input_shape
    request = sample(shape)
    for path, member, good, is_required in places(shape, request):
        name = next(step for step in reversed(path) if isinstance(step, str))
        if is_required:
            refused(operation, put(request, path, None, remove=True), name)
            refused(operation, put(request, path, None), name)
        for value in of_other_types(member) + out_of_bounds(member, good, {}):
            refused(operation, put(request, path, value), name, *error_for(member, value))
assert everything() == before
assert count > 2000, count
print(count, "requests were refused")
