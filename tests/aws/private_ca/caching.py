"""CRLs and OCSP answers have validators (RFC 9110 section 13, RFC 5019 section 6.2) that hide no revocation."""

import base64
from email.utils import parsedate_to_datetime
from urllib.parse import quote

from common import REVOCATION, Case, main, root
from plain_http import GOOD, OCSP_REQUEST, fetch, question, read_ocsp

PAST, FUTURE = "Sat, 01 Jan 2000 00:00:00 GMT", "Fri, 01 Jan 2100 00:00:00 GMT"
RANGE = {"Range": "bytes=0-9"}


class Caching(Case):
    def setUp(self):
        self.issuer = root(self.pca, RevocationConfiguration=REVOCATION)
        self.leaf = self.issuer.issue()
        self.request = question(self.leaf, self.issuer)
        self.ocsp_url = f"{self.leaf.ocsp_url}/{quote(base64.b64encode(self.request), safe='')}"
        self.urls = self.leaf.crl_url, self.ocsp_url

    def test_preconditions_decide_the_status(self):
        for url in self.urls:
            first = fetch(url)
            tag, date = first.headers["ETag"], first.headers["Last-Modified"]
            for status, headers in [
                (304, {"If-None-Match": tag}),
                (304, {"If-None-Match": f'"other", W/{tag}'}),
                (304, {"If-None-Match": "*"} | RANGE),
                (304, {"If-Modified-Since": date}),
                (200, {"If-None-Match": '"other"', "If-Modified-Since": date}),
                *((200, {"If-Modified-Since": other}) for other in (PAST, FUTURE, "yesterday")),
                (200, {"If-Match": tag, "If-Unmodified-Since": PAST}),
                (200, {"If-Unmodified-Since": date}),
                (412, {"If-Match": f"W/{tag}", "If-None-Match": tag}),
                (412, {"If-Unmodified-Since": PAST}),
                *((206, {"If-Range": same} | RANGE) for same in (tag, date)),
                *((200, {"If-Range": other} | RANGE) for other in (f"W/{tag}", PAST)),
            ]:
                for method in ("GET", "HEAD"):
                    self.assertEqual(fetch(url, None, headers, method).status, status, (method, url, headers))
            unchanged = fetch(url, headers={"If-None-Match": tag})
            for name in ("ETag", "Cache-Control", "Expires"):
                self.assertEqual(unchanged.headers[name], first.headers[name])

    def test_a_revocation_in_the_same_second_outdates_both_validators(self):
        before = {url: fetch(url).headers for url in self.urls}
        self.issuer.revoke(self.leaf)
        for url, known in before.items():
            for condition, validator in [("If-None-Match", "ETag"), ("If-Modified-Since", "Last-Modified")]:
                self.assertEqual(fetch(url, headers={condition: known[validator]}).status, 200)
                self.assertEqual(fetch(url, headers={"If-Range": known[validator]} | RANGE).status, 200)

    def test_only_a_signed_ocsp_answer_has_the_headers_of_rfc_5019(self):
        posted = fetch(self.leaf.ocsp_url, self.request, OCSP_REQUEST | RANGE | {"If-None-Match": "*"})
        for answer in (fetch(self.ocsp_url), posted):
            found, headers = read_ocsp(answer, self.issuer), answer.headers
            self.assertEqual(found.certificate_status, GOOD)
            self.assertEqual(headers.get_all("Cache-Control"), ["max-age=0, public, no-transform, must-revalidate"])
            dates = [parsedate_to_datetime(headers[name]) for name in ("Last-Modified", "Expires")]
            self.assertEqual(dates, [found.this_update_utc, found.next_update_utc])
        refusal = fetch(self.leaf.ocsp_url, b"nonsense", OCSP_REQUEST).headers
        self.assertEqual((refusal["Cache-Control"], refusal["ETag"]), ("no-cache", None))


if __name__ == "__main__":
    main()
