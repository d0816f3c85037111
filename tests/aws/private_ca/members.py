"""The daemon's table of members agrees with botocore's model."""

import json
import os
import sys
from pathlib import Path

from common import OWNER, Case, main, root

sys.path.append(str(Path(__file__).resolve().parent.parent / "cloudhsm"))

UUID = "00000000-0000-4000-8000-000000000000"
# Valid texts for patterns. The ARN names no authority, so no valid call changes anything.
SAMPLES = {
    "Arn": f"arn:aws:acm-pca:us-east-1:{OWNER}:certificate-authority/{UUID}",
    "AssociatedResourceArn": f"arn:aws:eks:us-east-1:{OWNER}:cluster/a",
    "AuditReportId": UUID,
    "AwsRegion": "eu-west-1",
    "Base64String1To4096": "BQA=",
    "CountryCodeString": "DE",
    "CustomObjectIdentifier": "1.2.3",
    "ServiceAffiliationCode": "EKS",
}
# A request has at most 1 MiB, so this member can't break its own limit.
TOO_LARGE = "CertificateChainBlob"


def sample(shape):
    """Returns a valid value with all members."""
    if shape.type_name == "structure":
        return {name: sample(member) for name, member in shape.members.items()}
    if shape.type_name == "list":
        return [sample(shape.member)]
    if shape.type_name == "string":
        return shape.enum[0] if shape.enum else SAMPLES.get(shape.name, "1" * (shape.metadata.get("min") or 1))
    return {"blob": "AAAA", "boolean": False, "integer": 7, "long": 7}[shape.type_name]


def at_the_bounds(shape, good):
    """Returns the values that the model just allows."""
    least, most = shape.metadata.get("min"), shape.metadata.get("max")
    if shape.type_name == "string" and shape.enum:
        return shape.enum
    if shape.type_name == "string" and shape.name not in SAMPLES:
        return ["1" * most] if most else []
    if shape.type_name == "list":
        return [good[:1] * most] if most else []
    return [least, most] if shape.type_name == "integer" else []


class Members(Case):
    def test_each_member_of_each_operation_has_the_type_and_the_bounds_of_the_model(self):
        os.environ["AWS_ENDPOINT_URL_CLOUDHSM_V2"] = self.service.endpoint
        import wrong_members as wrong

        def is_refused(operation, request, name, exception, text):
            status, answer = wrong.call("ACMPrivateCA", operation, request)
            self.assertLess(status, 500, answer)
            self.assertNotIn(
                answer.get("__type"), {"UnknownOperationException", "SerializationException"} - {exception}
            )
            return answer.get("__type") == exception and name in answer[text], answer

        def wrong_values(member, good):
            if member.type_name == "long":
                return ["text", 1.5, True, 0, -1, 2**63]
            bounds = [] if member.name == TOO_LARGE else wrong.out_of_bounds(member, good, {})
            return wrong.of_other_types(member)[-2:] + bounds[:1] + bounds[1:][-3:]

        root(self.pca)
        before, model, seen, count = self.service.objects(), self.pca.meta.service_model, set(), 0
        self.assertEqual(len(model.operation_names), 29)
        for operation in model.operation_names:
            shape = model.operation_model(operation).input_shape
            request = sample(shape)
            for path, member, good, is_required in wrong.places(shape, request):
                # A subject occurs in four places. What is deep inside a structure is tried in one of them.
                place = (operation if len(path) < 3 else None, *path[-2:], member.name)
                if place in seen:
                    continue
                seen.add(place)
                name = next(step for step in reversed(path) if isinstance(step, str))
                trials = [(value, True) for value in wrong_values(member, good)]
                trials += [(value, False) for value in at_the_bounds(member, good)]
                trials += [(None, is_required)] if path[-1] != 0 else []
                for value, expected in trials:
                    trial = wrong.put(request, path, value, remove=value is None)
                    found, answer = is_refused(operation, trial, name, *wrong.error_for(member, value))
                    count += 1
                    with self.subTest(operation, path=path):
                        self.assertEqual(found, expected, f"{answer} for {json.dumps(trial)[:300]}")
        self.assertGreater(count, 1000)
        self.assertEqual(self.service.objects(), before)


if __name__ == "__main__":
    main()
