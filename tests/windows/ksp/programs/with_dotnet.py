"""Uses the provider through the classes of .NET. Each line of standard input is a step with its arguments."""

import os
import sys

import clr_loader
import pythonnet

pythonnet.set_runtime(clr_loader.get_coreclr(runtime_config=sys.argv[1], dotnet_root=os.environ["DOTNET_ROOT"]))
pythonnet.load()
__import__("clr").AddReference("System.Security.Cryptography")
System = __import__("System.Security.Cryptography.X509Certificates")
Cryptography = System.Security.Cryptography
CngKey = Cryptography.CngKey

PROVIDER = Cryptography.CngProvider(os.environ.get("PROVIDER", "CloudHSM Key Storage Provider"))
PADDINGS = {"pkcs1": Cryptography.RSASignaturePadding.Pkcs1, "pss": Cryptography.RSASignaturePadding.Pss}
# The name of the key that has none in the provider.
EPHEMERAL = "-"
keys = {}


def create(name, algorithm, bits=None):
    parameters = Cryptography.CngKeyCreationParameters()
    parameters.Provider = PROVIDER
    parameters.KeyUsage = Cryptography.CngKeyUsages.Signing
    parameters.ExportPolicy = getattr(Cryptography.CngExportPolicies, "None")
    if bits:
        options = getattr(Cryptography.CngPropertyOptions, "None")
        parameters.Parameters.Add(Cryptography.CngProperty("Length", int(bits).to_bytes(4, "little"), options))
    keys[name] = CngKey.Create(Cryptography.CngAlgorithm(algorithm), None if name == EPHEMERAL else name, parameters)
    return describe(keys[name])


def open_key(name):
    keys[name] = CngKey.Open(name, PROVIDER)
    return describe(keys[name])


def describe(key):
    return f"{key.KeyName} {key.Algorithm} {key.KeySize} {key.KeyUsage}, {key.Provider}"


def exists(name):
    return CngKey.Exists(name, PROVIDER)


def delete(name):
    keys.pop(name).Delete()
    return "ok"


def signer(name, hash_name, padding):
    """Returns the object that signs with a key, and its last arguments."""
    hashing = Cryptography.HashAlgorithmName(hash_name)
    if padding:
        return Cryptography.RSACng(keys[name]), [hashing, PADDINGS[padding]]
    return Cryptography.ECDsaCng(keys[name]), [hashing]


def sign(name, hash_name, padding=None):
    """Signs, and returns whether the signature fits the message and another one."""
    key, options = signer(name, hash_name, padding)
    message, other = (System.Array[System.Byte](text) for text in (b"message", b"other"))
    signature = key.SignData(message, *options)
    return f"{key.VerifyData(message, signature, *options)} {key.VerifyData(other, signature, *options)}"


def request(name, hash_name, padding=None):
    """Returns a certificate request, in hexadecimal DER."""
    key, options = signer(name, hash_name, padding)
    return bytes(Cryptography.X509Certificates.CertificateRequest("CN=ksp", key, *options).CreateSigningRequest()).hex()


STEPS = {"create": create, "open": open_key, "exists": exists, "delete": delete, "sign": sign, "request": request}
for line in sys.stdin:
    step, *arguments = line.split()
    try:
        print(STEPS[step](*arguments), flush=True)
    except Cryptography.CryptographicException as error:
        print(f"{error.HResult % 2**32:#x}", flush=True)
# A normal exit would collect garbage, which must not happen in this setup.
os._exit(0)
