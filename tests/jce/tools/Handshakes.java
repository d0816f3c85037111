import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import com.amazonaws.cloudhsm.jce.provider.KeyStoreWithAttributes;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import java.io.FileInputStream;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.security.KeyStore;
import java.security.Security;
import java.util.Arrays;
import java.util.concurrent.FutureTask;
import javax.net.ssl.*;
import org.bouncycastle.jce.provider.BouncyCastleProvider;

/**
 * Connects to itself with TLS, and prints how many keys that has added to the cluster. The arguments are the
 * provider's place, the password of both.store and ec.p12, and cipher suites.
 */
public final class Handshakes {
    private static final int LIMIT_MS = 60_000;

    private Handshakes() {}

    public static void main(String[] arguments) throws Exception {
        // Newer JDKs turn the RSA key exchange off.
        Security.setProperty("jdk.tls.disabledAlgorithms", "SSLv3");
        char[] password = arguments[1].toCharArray();
        SSLContext software = context(load(KeyStore.getInstance("PKCS12"), "ec.p12", password), password);
        if (arguments[0].equals("behind-bouncy-castle")) {
            Security.addProvider(new BouncyCastleProvider());
        }
        Security.insertProviderAt(new CloudHsmProvider(), arguments[0].equals("first") ? 1 : Integer.MAX_VALUE);
        KeyStoreWithAttributes store = KeyStoreWithAttributes.getInstance("CloudHSM");
        SSLContext cluster = context(load(store, "both.store", password), password);
        int before = store.getKeys(new KeyAttributesMap()).size();
        connect(software, arguments[2]);
        for (String suite : Arrays.copyOfRange(arguments, 2, arguments.length)) {
            connect(cluster, suite);
        }
        System.out.println(store.getKeys(new KeyAttributesMap()).size() - before + " new keys");
    }

    private static KeyStore load(KeyStore store, String name, char[] password) throws Exception {
        try (InputStream file = new FileInputStream(name)) {
            store.load(file, password);
        }
        return store;
    }

    private static SSLContext context(KeyStore store, char[] password) throws Exception {
        KeyManagerFactory keys = KeyManagerFactory.getInstance("SunX509");
        keys.init(store, password);
        TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
        return context;
    }

    private static void connect(SSLContext context, String suite) throws Exception {
        InetAddress loopback = InetAddress.getLoopbackAddress();
        try (ServerSocket server = context.getServerSocketFactory().createServerSocket(0, 1, loopback);
                Socket client = context.getSocketFactory().createSocket(loopback, server.getLocalPort());
                Socket accepted = server.accept()) {
            client.setSoTimeout(LIMIT_MS);
            accepted.setSoTimeout(LIMIT_MS);
            ((SSLSocket) client).setEnabledCipherSuites(new String[] {suite});
            FutureTask<Integer> received = new FutureTask<>(() -> client.getInputStream().read());
            new Thread(received).start();
            accepted.getOutputStream().write(7);
            if (received.get() != 7) {
                throw new AssertionError("The client got another byte with " + suite);
            }
            // Otherwise closing the first socket waits for the other.
            client.shutdownOutput();
        }
    }
}
