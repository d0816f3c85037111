"""Each service of the provider, judged by the JDK's own providers. The tests are in services/."""

import suite
from jvm import JDK8, JDK11, JDK17, JDK21, JDK25, main


class Services(suite.Case):
    folder = "services"

    def test_all_pass_on_java_17_and_25(self):
        for jdk in (JDK17, JDK25):
            with self.subTest(java=jdk.version):
                self.junit(jdk=jdk)

    def test_each_service_works_on_java_8_11_and_21(self):
        for jdk in (JDK8, JDK11, JDK21):
            with self.subTest(java=jdk.version):
                self.junit(jdk=jdk, tag=None if suite.ALL else "quick")


if __name__ == "__main__":
    main()
