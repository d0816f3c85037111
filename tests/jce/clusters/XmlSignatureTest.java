import static org.junit.jupiter.api.Assertions.*;

import java.security.KeyPair;
import java.security.Provider;
import java.security.Security;
import java.util.Collections;
import javax.xml.crypto.dsig.*;
import javax.xml.crypto.dsig.dom.DOMSignContext;
import javax.xml.crypto.dsig.dom.DOMValidateContext;
import javax.xml.crypto.dsig.spec.C14NMethodParameterSpec;
import javax.xml.crypto.dsig.spec.TransformParameterSpec;
import javax.xml.parsers.DocumentBuilderFactory;
import org.junit.jupiter.api.Test;
import org.w3c.dom.Document;
import org.w3c.dom.Node;

/** XML signatures with ECDSA, which have the format of IEEE P1363. */
class XmlSignatureTest extends Clusters {
    @Test
    void javaFindsTheProviderByTheKeyUnderStandard() throws Exception {
        Hsm hsm = explicit("standard");
        assertNotEquals(-1, Security.addProvider(hsm.provider));
        try {
            assertSigns(hsm.generateEc(), null);
        } finally {
            Security.removeProvider(hsm.provider.getName());
        }
    }

    @Test
    void namedProviderSignsUnderCloudHsm() throws Exception {
        Hsm hsm = explicit("default");
        assertSigns(hsm.generateEc(), hsm.provider);
    }

    @Test
    void p1363VerifiesOnlyTheRightSignature() throws Exception {
        String name = "SHA256withECDSAinP1363Format";
        Hsm hsm = explicit("standard");
        KeyPair pair = hsm.generateEc();
        byte[] data = bytes(9);
        byte[] signed = hsm.sign(name, pair.getPrivate(), data);
        assertTrue(hsm.verify(name, pair.getPublic(), data, signed));
        for (byte[] wrong : new byte[][] {damaged(signed), join(signed, new byte[2]), new byte[0]}) {
            assertFalse(hsm.verify(name, pair.getPublic(), data, wrong));
        }
    }

    private static void assertSigns(KeyPair pair, Provider named) throws Exception {
        XMLSignatureFactory factory = XMLSignatureFactory.getInstance();
        Transform enveloped = factory.newTransform(Transform.ENVELOPED, (TransformParameterSpec) null);
        DigestMethod digest = factory.newDigestMethod(DigestMethod.SHA256, null);
        Reference whole = factory.newReference("", digest, Collections.singletonList(enveloped), null, null);
        SignedInfo info = factory.newSignedInfo(
                factory.newCanonicalizationMethod(CanonicalizationMethod.EXCLUSIVE, (C14NMethodParameterSpec) null),
                factory.newSignatureMethod("http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha256", null),
                Collections.singletonList(whole));
        Document document = DocumentBuilderFactory.newInstance().newDocumentBuilder().newDocument();
        Node root = document.appendChild(document.createElementNS(null, "order"));
        DOMSignContext signing = new DOMSignContext(pair.getPrivate(), root);
        signing.setProperty("org.jcp.xml.dsig.internal.dom.SignatureProvider", named);
        factory.newXMLSignature(info, null).sign(signing);
        DOMValidateContext checking = new DOMValidateContext(Software.copy(pair.getPublic()), root.getFirstChild());
        assertTrue(factory.unmarshalXMLSignature(checking).validate(checking));
    }
}
