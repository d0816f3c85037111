"""`/opt/cloudhsm`, and the cluster that its programs use. Each test has a mount namespace."""

import os
import subprocess
import tempfile
import unittest

import replay
from evidence import HERE

PRELUDE = f"""
sh '{HERE}/../support/private_opt.sh'
ip link set lo up
fails() {{ if "${{@:2}}" > said 2>&1; then cat said; return 1; fi; cat said; grep -F "$1" said; }}
p11() {{ pkcs11-tool --module /opt/cloudhsm/lib/libcloudhsm_pkcs11.so "$@"; }}
sudo() {{ env -i PATH="$PATH" "$@"; }}
run() {{ strongroom run "${{@:1:$#-1}}" -- bash -euxc "${{!#}}"; }}
export -f fails p11 sudo
"""


class Installation(unittest.TestCase):
    def play(self, script):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="so", dir="/tmp"))
        env = {
            "PATH": f"/opt/cloudhsm/bin:{replay.BIN}:{os.environ['PATH']}:/usr/sbin",
            "HOME": folder,
            "TMPDIR": folder,
        }
        line = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
        line += ["--map-root-user"] if os.geteuid() else []

        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        ended = subprocess.run(
            [*line, "bash", "-euxc", PRELUDE + script],
            cwd=folder,
            env=env,
            text=True,
            timeout=2 * replay.LIMIT,
            check=False,
            **streams,
        )
        self.assertEqual(ended.returncode, 0, ended.stdout[-4000:])

    def test_off_undoes_on_and_both_leave_the_files_of_aws(self):
        self.play("""
            echo ours > ours.jar
            (umask 077; strongroom cloudhsm on --jar ours.jar 5.16.2)
            cmp ours.jar /opt/cloudhsm/java/cloudhsm-jce-5.16.2.jar
            grep CKM_CLOUDHSM_AES_GCM /opt/cloudhsm/include/pkcs11/cloudhsm_pkcs11_vendor_defs.h
            test -z "$(find -L /opt/cloudhsm ! -perm -004; realpath /opt/cloudhsm/*/* | grep -v ^/opt/cloudhsm/)"
            strongroom cloudhsm off
            test ! -e /opt/cloudhsm

            mkdir -p aws/{bin,etc,java,lib,run}
            for file in bin/cloudhsm-cli lib/libcloudhsm_pkcs11.so.5 etc/cloudhsm-cli.cfg java/cloudhsm-jce-5.1.jar; do
                echo $file > aws/$file
            done
            ln -s libcloudhsm_pkcs11.so.5 aws/lib/libcloudhsm_pkcs11.so
            cp -a aws /opt/cloudhsm
            fails 'cloudhsm-cli belongs to another installation' strongroom cloudhsm on --jar ours.jar
            diff -r aws/java /opt/cloudhsm/java
            strongroom cloudhsm off
            diff -r --no-dereference aws /opt/cloudhsm
        """)

    def test_programs_use_the_configured_cluster_or_that_of_the_run(self):
        self.play("""
            strongroom cloudhsm on
            export STRONGROOM_HOME=$PWD/home
            strongroom up --insecure-fast-password-hashes
            fails 'configure-pkcs11 -a ADDRESS' p11 -L
            fails 'configure-cli -a ADDRESS' cloudhsm-cli user list
            run 'fails "run --profile cloudhsm" p11 -L'

            strongroom up --cluster kept --profile cloudhsm --listen --crypto-user kept:kept-secret > up.json
            export KEPT=$(jq -r '.data.nodes[0].address | rtrimstr(":2223")' up.json)
            cp home/authorities/customerCA.crt /opt/cloudhsm/etc
            openssl x509 -in home/authorities/customerCA.crt -outform DER -out certificate
            run --profile cloudhsm --openssl '
                CLOUDHSM_ROLE=admin CLOUDHSM_PIN=$STRONGROOM_OFFICER_PIN \\
                    cloudhsm-cli user create --username new --role crypto-user --password new-secret
                store() { p11 --login --pin new:new-secret --write-object certificate --type cert; }
                fails CKR_FUNCTION_FAILED store
                sudo configure-pkcs11 --enable-certificate-storage
                store

                sudo sed -i s/%%HSM_IP_ADDRESS%%/$KEPT/ /opt/cloudhsm/etc/*.cfg
                cloudhsm-cli user list | grep kept
                sudo configure-dyn -a $KEPT
                CLOUDHSM_PIN=kept:kept-secret openssl genrsa -engine cloudhsm -out key 2048'

            p11 --login --pin kept:kept-secret -O | grep RSA
            pkcs11-tool --module $(realpath /opt/cloudhsm/lib/libcloudhsm_pkcs11.so) -L | grep hsm1
            strongroom down
            run --profile cloudhsm --listen '
                p11 --login --pin $PKCS11_PIN -O
                configure-pkcs11 -a $KEPT
                fails $KEPT p11 -L
                configure-pkcs11 -a $STRONGROOM_HSM_IP --hsm-ca-cert $STRONGROOM_HSM_CA_CERT
                p11 --login --pin $PKCS11_PIN -O'
        """)

    def test_run_keeps_earlier_options_but_revives_no_earlier_address(self):
        self.play("""
            strongroom cloudhsm on
            run --profile cloudhsm --listen '
                cp $STRONGROOM_HSM_CA_CERT /opt/cloudhsm/etc/customerCA.crt
                configure-pkcs11 -a $STRONGROOM_HSM_IP --enable-certificate-storage'
            fails 'the addresses are from /opt/cloudhsm/etc/cloudhsm-pkcs11.cfg' p11 -L

            openssl x509 -in /opt/cloudhsm/etc/customerCA.crt -outform DER -out certificate
            run --profile cloudhsm '
                store() { p11 --login --pin $PKCS11_PIN --write-object certificate --type cert; }
                store
                sudo configure-pkcs11 --disable-key-availability-check
                sudo configure-pkcs11 --default-retry-mode off
                store' 2> errors || { cat errors; false; }
            grep 'cloudhsm-pkcs11.cfg sets enable_certificate_storage' errors
            strongroom cloudhsm off | grep 'These files were kept.*cloudhsm-pkcs11.cfg'
        """)

    def test_quirks_of_run_apply_to_clusters_of_the_api(self):
        self.play("""
            api() {
                curl -sS $AWS_ENDPOINT_URL -H "X-Amz-Target: BaldrApiService.$1" -d "$(jq -n "$2")"
            }
            new_hsm() {
                id=$(api CreateCluster '{HsmType: "hsm2m.medium", Mode: "FIPS", SubnetIds: ["subnet-01234567"]}')
                api CreateHsm "$id | {ClusterId: .Cluster.ClusterId, AvailabilityZone: \\"us-east-1a\\"}"
            }
            export -f api new_hsm
            run --aws --profile cloudhsm --quirk late-hsm-address=off --quirk sdk3-wraps=on '
                new_hsm | grep EniIp
                until api DescribeClusters {} | grep -w ACTIVE; do sleep 0.1; done
                strongroom status | jq -c ".data.clusters[]" | grep cluster- | grep sdk3-wraps'
        """)


if __name__ == "__main__":
    replay.main()
