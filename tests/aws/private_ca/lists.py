"""Lists and their pages, tags, and the limits of both."""

from common import Authority, Case, main


def tags(numbers):
    return [{"Key": f"key {number:02}", "Value": str(number)} for number in numbers]


class Lists(Case):
    def pages(self, pca, operation, member, size=None, **members):
        pages = pca.get_paginator(operation).paginate(**members, PaginationConfig={"PageSize": size})
        return [page[member] for page in pages]

    def test_an_account_has_200_authorities_in_a_region_and_a_page_has_100(self):
        pca = self.service.client("222222222222")
        # These authorities fail, and so cost no key.
        made = [Authority(pca, key="SM2", signing="SM3WITHSM2").arn for _ in range(200)]
        self.refused("LimitExceededException", "200", Authority, pca)
        pages = self.pages(pca, "list_certificate_authorities", "CertificateAuthorities", 1000)
        self.assertEqual([len(page) for page in pages], [100, 100])
        self.assertCountEqual([found["Arn"] for page in pages for found in page], made)
        elsewhere = self.service.client("222222222222", "eu-west-1")
        only = Authority(elsewhere).describe()
        self.assertEqual(elsewhere.list_certificate_authorities()["CertificateAuthorities"], [only])
        pca.delete_certificate_authority(CertificateAuthorityArn=made[0])
        Authority(pca)

    def test_a_deletion_between_two_pages_hides_no_other_authority(self):
        pca = self.service.client("333333333333")
        made = [Authority(pca, key="SM2", signing="SM3WITHSM2").arn for _ in range(5)]
        first = pca.list_certificate_authorities(MaxResults=2)
        seen = [found["Arn"] for found in first["CertificateAuthorities"]]
        for arn in seen:
            pca.delete_certificate_authority(CertificateAuthorityArn=arn)
        rest = pca.list_certificate_authorities(NextToken=first["NextToken"])
        self.assertCountEqual(seen + [found["Arn"] for found in rest["CertificateAuthorities"]], made)
        self.assertNotIn("NextToken", rest)
        self.refused("InvalidNextTokenException", "NextToken", pca.list_certificate_authorities, NextToken="nonsense")

    def test_an_authority_has_up_to_50_tags(self):
        made = Authority(self.pca, Tags=tags(range(30)))
        made.call("tag_certificate_authority", Tags=tags(range(20, 50)))
        self.refused("TooManyTagsException", "50", made.call, "tag_certificate_authority", Tags=tags([49, 50]))
        pages = self.pages(self.pca, "list_tags", "Tags", 20, CertificateAuthorityArn=made.arn)
        self.assertEqual([len(page) for page in pages], [20, 20, 10])
        self.assertCountEqual([tag for page in pages for tag in page], tags(range(50)))

    def test_a_tag_is_replaced_by_its_key_and_removed_by_its_key_and_value(self):
        made, changed = Authority(self.pca, Tags=tags(range(4))), {"Key": "key 00", "Value": "Größe: 1"}
        made.call("tag_certificate_authority", Tags=[changed])
        removed = [{"Key": "key 01"}, *tags([2, 9]), {"Key": "key 03", "Value": "another"}]
        made.call("untag_certificate_authority", Tags=removed)
        self.assertCountEqual(made.call("list_tags")["Tags"], [changed, *tags([3])])

    def test_keys_of_aws_and_double_keys_are_refused(self):
        made = Authority(self.pca)
        for part, wrong in [("aws:", [{"Key": "aws:owner"}]), ("key 01", tags([1, 1]))]:
            self.refused("InvalidTagException", part, made.call, "tag_certificate_authority", Tags=wrong)
            self.refused("InvalidTagException", part, Authority, self.pca, Tags=wrong)
        self.assertEqual(made.call("list_tags")["Tags"], [])


if __name__ == "__main__":
    main()
