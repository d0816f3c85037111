// Package signer signs documents with a key in an HSM.
package signer

import (
	"errors"

	"github.com/miekg/pkcs11"
)

// The curve P-256, as an ASN.1 object identifier.
var p256 = []byte{0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07}

var label = pkcs11.NewAttribute(pkcs11.CKA_LABEL, "documents")

// Signer is a session with the HSM, and the key.
type Signer struct {
	hsm                   *pkcs11.Ctx
	session               pkcs11.SessionHandle
	publicKey, privateKey pkcs11.ObjectHandle
}

// New logs in and finds the key. The first signer creates it. A module serves one signer at a time.
func New(module, pin string) (*Signer, error) {
	hsm := pkcs11.New(module)
	if hsm == nil {
		return nil, errors.New("the PKCS#11 module can't be loaded")
	}
	if err := hsm.Initialize(); err != nil {
		hsm.Destroy()
		return nil, err
	}

	s := &Signer{hsm: hsm}
	err := s.logIn(pin)
	if err == nil {
		err = s.findOrCreateKey()
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Close ends the session and unloads the module.
func (s *Signer) Close() {
	// The signer has nothing to save, so a failure changes nothing.
	_ = s.hsm.Finalize()
	s.hsm.Destroy()
}

func (s *Signer) logIn(pin string) error {
	slots, err := s.hsm.GetSlotList(true)
	if err != nil {
		return err
	}
	if len(slots) == 0 {
		return errors.New("there is no token")
	}

	s.session, err = s.hsm.OpenSession(slots[0], pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION)
	if err != nil {
		return err
	}
	return s.hsm.Login(s.session, pkcs11.CKU_USER, pin)
}

func (s *Signer) findOrCreateKey() (err error) {
	if s.publicKey, err = s.find(pkcs11.CKO_PUBLIC_KEY); err != nil {
		return err
	}
	if s.privateKey, err = s.find(pkcs11.CKO_PRIVATE_KEY); err != nil {
		return err
	}
	if s.publicKey != 0 && s.privateKey != 0 {
		return nil
	}

	token := pkcs11.NewAttribute(pkcs11.CKA_TOKEN, true)
	curve := pkcs11.NewAttribute(pkcs11.CKA_EC_PARAMS, p256)
	s.publicKey, s.privateKey, err = s.hsm.GenerateKeyPair(s.session,
		[]*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_EC_KEY_PAIR_GEN, nil)},
		[]*pkcs11.Attribute{label, token, curve, pkcs11.NewAttribute(pkcs11.CKA_VERIFY, true)},
		[]*pkcs11.Attribute{label, token, pkcs11.NewAttribute(pkcs11.CKA_SIGN, true)})
	return err
}

// find returns the key of a class, or 0 if there is none.
func (s *Signer) find(class uint) (pkcs11.ObjectHandle, error) {
	template := []*pkcs11.Attribute{label, pkcs11.NewAttribute(pkcs11.CKA_CLASS, class)}
	if err := s.hsm.FindObjectsInit(s.session, template); err != nil {
		return 0, err
	}
	keys, _, err := s.hsm.FindObjects(s.session, 1)
	if ended := s.hsm.FindObjectsFinal(s.session); err == nil {
		err = ended
	}
	if err != nil || len(keys) == 0 {
		return 0, err
	}
	return keys[0], nil
}

var ecdsa = []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_ECDSA_SHA256, nil)}

// Sign signs a document.
func (s *Signer) Sign(document []byte) ([]byte, error) {
	if err := s.hsm.SignInit(s.session, ecdsa, s.privateKey); err != nil {
		return nil, err
	}
	return s.hsm.Sign(s.session, document)
}

// Verify returns whether a signature belongs to a document. An error means that the HSM couldn't tell.
func (s *Signer) Verify(document, signature []byte) (bool, error) {
	if err := s.hsm.VerifyInit(s.session, ecdsa, s.publicKey); err != nil {
		return false, err
	}
	err := s.hsm.Verify(s.session, document, signature)
	if err == pkcs11.Error(pkcs11.CKR_SIGNATURE_INVALID) || err == pkcs11.Error(pkcs11.CKR_SIGNATURE_LEN_RANGE) {
		return false, nil
	}
	return err == nil, err
}
