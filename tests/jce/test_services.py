"""Each service of the provider, judged by the JDK's own providers. The tests are in services/."""

import suite
from jvm import JDKS, main


class Services(suite.Case):
    folder = "services"

    def test_all_pass_on_each_version_of_java(self):
        for jdk in JDKS:
            with self.subTest(java=jdk.version):
                self.junit(jdk=jdk)


if __name__ == "__main__":
    main()
