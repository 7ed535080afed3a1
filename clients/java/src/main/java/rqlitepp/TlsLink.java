package rqlitepp;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.util.List;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult;
import javax.net.ssl.SSLEngineResult.HandshakeStatus;
import javax.net.ssl.SSLEngineResult.Status;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLHandshakeException;
import javax.net.ssl.SSLParameters;

/** A link with TLS. It verifies that the certificate is for the host in the URL. */
final class TlsLink extends Link {
    /** Of java.net.http, which the driver of Release 5 uses. */
    private static final String IGNORES_HOST_NAMES = "jdk.internal.httpclient.disableHostnameVerification";

    private final SSLEngine engine;
    private final ByteBuffer decrypted = ByteBuffer.allocate(BUFFER_BYTES).flip();
    private final ByteBuffer encrypted = ByteBuffer.allocate(BUFFER_BYTES);

    TlsLink(String address, SSLEngine engine) throws IOException {
        super(address);
        this.engine = engine;
    }

    /** The host has no brackets. */
    static SSLEngine engineFor(SSLContext context, String host, int port) {
        String name = host.endsWith(".") ? host.substring(0, host.length() - 1) : host;
        SSLEngine engine = context.createSSLEngine(name, port);
        engine.setUseClientMode(true);
        SSLParameters parameters = engine.getSSLParameters();
        String ignores = System.getProperty(IGNORES_HOST_NAMES, "false");
        if (!ignores.isEmpty() && !Boolean.parseBoolean(ignores)) {
            parameters.setEndpointIdentificationAlgorithm("HTTPS");
        }
        if (!name.matches("[\\d.]+|.*:.*")) { // by itself, the engine sends only names that have a dot
            parameters.setServerNames(List.of(new SNIHostName(name)));
        }
        engine.setSSLParameters(parameters);
        return engine;
    }

    @Override
    void connect(InetSocketAddress target, Watch watch) throws IOException {
        super.connect(target, watch);
        engine.beginHandshake();
        while (continueHandshake(watch) != HandshakeStatus.NOT_HANDSHAKING) {
            if (!decrypt(watch)) {
                throw new SSLHandshakeException("the node has closed the connection during the TLS handshake");
            }
        }
    }

    /** Does all that needs no input. A peer can also start a handshake later, for example to change its keys. */
    private HandshakeStatus continueHandshake(Watch watch) throws IOException {
        while (true) {
            HandshakeStatus status = engine.getHandshakeStatus();
            switch (status) {
                case NEED_TASK -> engine.getDelegatedTask().run();
                case NEED_WRAP -> encrypt(ByteBuffer.allocate(0), watch);
                default -> {
                    return status;
                }
            }
        }
    }

    @Override
    void write(ByteBuffer bytes, Watch watch) throws IOException {
        while (bytes.hasRemaining()) {
            encrypt(bytes, watch);
        }
    }

    /** Sends one record. */
    private void encrypt(ByteBuffer bytes, Watch watch) throws IOException {
        SSLEngineResult result = engine.wrap(bytes, encrypted.clear());
        if (result.getStatus() != Status.OK || result.bytesProduced() == 0 && bytes.hasRemaining()) {
            throw new SSLException("the TLS session accepts no data: " + result.getStatus());
        }
        super.write(encrypted.flip(), watch);
    }

    @Override
    ByteBuffer read(Watch watch) throws IOException {
        while (!decrypted.hasRemaining() && decrypt(watch)) {
            continueHandshake(watch);
        }
        return decrypted;
    }

    /** Waits for one record, which may contain no data. Returns false at the end. */
    private boolean decrypt(Watch watch) throws IOException {
        Status status = Status.BUFFER_UNDERFLOW;
        while (true) {
            if (received.hasRemaining()) {
                try {
                    status = engine.unwrap(received, decrypted.compact()).getStatus();
                } finally {
                    decrypted.flip();
                }
            }
            if (status == Status.BUFFER_OVERFLOW) {
                throw new SSLException("a TLS record is too large");
            }
            if (status != Status.BUFFER_UNDERFLOW || !receive(watch)) {
                return status == Status.OK;
            }
        }
    }

    @Override
    boolean isIdle() {
        return !decrypted.hasRemaining() && super.isIdle();
    }
}
