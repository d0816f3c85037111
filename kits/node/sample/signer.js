// Signs documents with a key in an HSM.
const { createPublicKey, verify } = require('node:crypto');
const graphene = require('graphene-pk11');

const label = 'documents';

class Signer {
  // Logs in and finds the key. The first signer creates it.
  constructor(module, pin) {
    this.module = graphene.Module.load(module, 'HSM');
    this.module.initialize();
    const slot = this.module.getSlots(0);
    this.session = slot.open(graphene.SessionFlag.SERIAL_SESSION | graphene.SessionFlag.RW_SESSION);
    this.session.login(pin);
    const publicKey = this.find(graphene.ObjectClass.PUBLIC_KEY);
    const privateKey = this.find(graphene.ObjectClass.PRIVATE_KEY);
    this.keys = publicKey && privateKey ? { publicKey, privateKey } : this.session.generateKeyPair(
      graphene.KeyGenMechanism.RSA,
      { label, modulusBits: 2048, publicExponent: Buffer.from([1, 0, 1]), token: true, verify: true },
      { label, token: true, sign: true },
    );
  }

  find(objectClass) {
    const found = this.session.find({ class: objectClass, label });
    return found.length > 0 ? found.items(0) : null;
  }

  sign(document) {
    return this.session.createSign('SHA256_RSA_PKCS', this.keys.privateKey).once(document);
  }

  // Checks a signature outside the HSM.
  verify(document, signature) {
    const { modulus, publicExponent } = this.keys.publicKey.getAttribute({ modulus: null, publicExponent: null });
    const jwk = { kty: 'RSA', n: modulus.toString('base64url'), e: publicExponent.toString('base64url') };
    return verify('sha256', document, createPublicKey({ key: jwk, format: 'jwk' }), signature);
  }

  close() {
    this.session.close();
    this.module.finalize();
  }
}

module.exports = { Signer };
