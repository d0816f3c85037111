package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.jni.exception.ProviderException;
import com.amazonaws.cloudhsm.jce.jni.exception.ProviderInitializationException;
import java.io.IOException;
import java.lang.ref.PhantomReference;
import java.lang.ref.Reference;
import java.lang.ref.ReferenceQueue;
import java.lang.ref.WeakReference;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import javax.security.auth.login.LoginException;

/** Opens connections, and closes those that nobody uses any more. */
public final class Connections {
    private static final ReferenceQueue<Hsm> UNUSED = new ReferenceQueue<>();
    /** The numbers of the open connections. */
    private static final Map<Reference<Hsm>, Long> OPEN = new ConcurrentHashMap<>();
    /** The connections that providers share, by the file that they name. AWS's provider has one for a process. */
    private static final Map<String, Reference<Hsm>> SHARED = new HashMap<>();
    /** Keeps the last of them, so that its login and its session keys don't depend on the garbage collector. */
    private static Hsm last;

    private Connections() {}

    /** Returns the connection to the cluster of the configuration file. */
    public static Hsm byFile() throws IOException, LoginException {
        try {
            return sharedByFile();
        } catch (IOException | LoginException | RuntimeException e) {
            // Java leaves out a provider of java.security that fails, and doesn't say why.
            if (Arrays.stream(e.getStackTrace()).anyMatch(at -> at.getClassName().endsWith("jca.ProviderConfig"))) {
                System.err.println("strongroom: Java can't load the CloudHSM provider: " + e.getMessage());
            }
            throw e;
        }
    }

    /** Returns a new connection to the cluster that {@code config} describes. */
    public static Hsm byCode(Consumer<Message> config) throws IOException, LoginException {
        return open(null, message -> message.flag(true).with(config));
    }

    /** Closes the connections that were collected. A thread for this would keep the class loader alive. */
    static void closeUnused() {
        for (Reference<?> unused; (unused = UNUSED.poll()) != null; ) {
            new Message("close", OPEN.remove(unused)).exchange();
        }
    }

    private static synchronized Hsm sharedByFile() throws IOException, LoginException {
        String file = System.getProperty("strongroom.config");
        SHARED.values().removeIf(connection -> connection.get() == null);
        Reference<Hsm> earlier = SHARED.get(file);
        last = open(earlier == null ? null : earlier.get(), message -> message.flag(false).text(file));
        SHARED.put(file, new WeakReference<>(last));
        return last;
    }

    /** Returns {@code earlier} if its configuration, credentials and cluster are the same, or else a new connection. */
    private static Hsm open(Hsm earlier, Consumer<Message> config) throws IOException, LoginException {
        Native.load();
        Credentials credentials = Credentials.find();
        Answer answer;
        try {
            answer = new Message("open", earlier == null ? 0 : earlier.number)
                    .with(config)
                    .flag(Boolean.getBoolean("strongroom.clearKeyExtraction"))
                    .flag(Boolean.getBoolean("strongroom.ecdhWithoutKdf"))
                    .bytes(credentials.pin)
                    .send();
        } catch (ProviderException e) {
            String cause = e.getMessage().substring(e.getMessage().indexOf("CKR_"));
            throw new ProviderInitializationException("the provider can't connect to its cluster: " + cause);
        } catch (InternalException e) {
            Logins.throwRefusal(e, credentials.source);
            throw e;
        } finally {
            Buffer.wipe(credentials.pin);
        }
        long number = answer.number();
        if (earlier != null && number == earlier.number) {
            return earlier;
        }
        Hsm hsm = new Hsm(number, answer, credentials);
        OPEN.put(new PhantomReference<>(hsm, UNUSED), number);
        return hsm;
    }
}
