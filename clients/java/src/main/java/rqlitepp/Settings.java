package rqlitepp;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLDecoder;
import java.net.URLEncoder;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLNonTransientConnectionException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A parsed URL. No error repeats the URL, which may contain a password. */
final class Settings {
    static final List<String> OPTIONS = List.of("user", "password", "failover_timeout", "statement_timeout", "level",
            "replay", "transaction_mode", "foreign_keys", "foreign_keys_after_script", "single_connection",
            "compatibility", "edition", "ca", "cert", "key");

    private static final Pattern URL = Pattern.compile(
            "(?i:jdbc:rqlite(s?))://(?:([^/?#]*)@)?([^/?#@]+)(?:/([^/?#@]*)/?)?(?:\\?([^#]*))?");
    private static final Pattern HOST = Pattern.compile("(\\[[0-9a-fA-F:.]+]|[\\w.-]+)(?::(\\d{1,5}))?");
    private static final Pattern DURATION = Pattern.compile("(\\d+(?:\\.\\d*)?|\\.\\d+)(ms|s|m|h|)");
    private static final Map<String, Double> NANOS = Map.of("ms", 1e6, "", 1e9, "s", 1e9, "m", 60e9, "h", 3600e9);

    final List<String> nodes = new ArrayList<>();
    /** Of every path. It selects the database. */
    final String prefix;
    final String urlWithoutSecrets;
    /** Empty: none. */
    final String user;
    final String authorization;
    /** Null: plain HTTP. */
    final TlsFiles tls;
    final Duration failoverTimeout;
    /** Zero: none. */
    final Duration statementTimeout;
    final String level;
    /** Appended to the level. An older node ignores it, but would take the level "lease" for "weak". */
    final String lease;
    final String transactionMode;
    final boolean replay;
    /** Null: as the database has it. */
    final Boolean foreignKeys;
    final String foreignKeysAfterScript;
    final boolean singleConnection;
    final boolean meansPostgresql;
    /** Zero: any. */
    final int edition;
    final Set<String> unknownProperties = new TreeSet<>();

    private final Map<String, String> options = new HashMap<>();

    /** The properties override the URL. Unknown ones are not an error, because tools add their own. */
    Settings(String url, Properties properties) throws SQLException {
        Matcher match = URL.matcher(url.strip());
        if (!match.matches()) {
            throw invalid("the URL must look like jdbc:rqlite://USER:PASSWORD@HOST1:4001,HOST2:4001/DATABASE, or begin "
                    + "with jdbc:rqlites:// for TLS; percent-encode / ? and # in a password");
        }
        for (String host : match.group(3).split(",", -1)) {
            addNode(host.strip());
        }
        readOptions(match.group(2), Objects.toString(match.group(5), ""), properties);
        String database = URLEncoder.encode(decode(Objects.toString(match.group(4), "")), UTF_8).replace("+", "%20");
        prefix = database.isEmpty() ? "" : "/d/" + database;
        urlWithoutSecrets = "jdbc:rqlite" + match.group(1) + "://" + match.group(3) + "/" + database;
        user = options.getOrDefault("user", "");
        byte[] login = (user + ":" + options.getOrDefault("password", "")).getBytes(UTF_8);
        authorization = user.isEmpty() ? "" : "Basic " + Base64.getEncoder().encodeToString(login);
        TlsFiles files = new TlsFiles(options.get("ca"), options.get("cert"), options.get("key"));
        tls = match.group(1).isEmpty() ? null : files;
        if (tls == null && !files.equals(TlsFiles.NONE)) {
            throw invalid("ca, cert and key need TLS, which jdbc:rqlites:// enables");
        }
        failoverTimeout = duration("failover_timeout", "30");
        statementTimeout = duration("statement_timeout", "0");
        String chosen = choice("level", "lease", "linearizable", "strong", "weak", "none", "auto");
        level = chosen.equals("lease") ? "linearizable" : chosen;
        lease = !options.containsKey("level") ? "&lease=auto" : chosen.equals("lease") ? "&lease" : "";
        options.computeIfPresent("transaction_mode", (name, value) -> value.replace(' ', '_'));
        transactionMode =
                choice("transaction_mode", "deferred", "immediate", "exclusive", "concurrent", "read_committed");
        if (isReadCommitted()) { // a parent can be deleted after it was read
            options.putIfAbsent("foreign_keys", "on");
        }
        replay = isOn("replay");
        foreignKeys = options.containsKey("foreign_keys") ? isOn("foreign_keys") : null;
        foreignKeysAfterScript = choice("foreign_keys_after_script", "guard", "keep", "restore");
        singleConnection = options.containsKey("single_connection") && isOn("single_connection");
        meansPostgresql = !choice("compatibility", "sqlite", "postgresql", "postgres").equals("sqlite");
        edition = options.containsKey("edition") ? Integer.parseInt(choice("edition", "1", "2")) : 0;
        unknownProperties.addAll(properties.stringPropertyNames());
        properties.keySet().forEach(name -> unknownProperties.add(name.toString()));
        unknownProperties.removeAll(OPTIONS);
    }

    boolean isReadCommitted() {
        return transactionMode.equals("read_committed");
    }

    /** Only the URL can select READ COMMITTED, because programs that ask for it have always had SERIALIZABLE. */
    int defaultIsolation() {
        return isReadCommitted() ? Connection.TRANSACTION_READ_COMMITTED : Connection.TRANSACTION_SERIALIZABLE;
    }

    static SQLException invalid(String message) {
        return new SQLNonTransientConnectionException(message, "08001");
    }

    private void addNode(String text) throws SQLException {
        Matcher host = HOST.matcher(text);
        int port = host.matches() ? Integer.parseInt(Objects.toString(host.group(2), "4001")) : 0;
        if (port <= 0 || port >= 65536) {
            throw invalid("each host in the URL must be NAME, NAME:PORT or [IPV6]:PORT, separated by commas");
        }
        if (!nodes.contains(host.group(1) + ":" + port)) {
            nodes.add(host.group(1) + ":" + port);
        }
    }

    private void readOptions(String credentials, String query, Properties properties) throws SQLException {
        if (credentials != null) {
            String[] parts = credentials.split(":", 2);
            options.put("user", decode(parts[0]));
            options.put("password", parts.length > 1 ? decode(parts[1]) : "");
        }
        for (String pair : query.isEmpty() ? new String[0] : query.split("&")) {
            String[] parts = pair.split("=", 2);
            if (!OPTIONS.contains(parts[0])) {
                boolean mayBeSecret = query.contains("@") || query.contains("password=");
                String name = mayBeSecret ? "(percent-encode ? and & in a password)" : parts[0];
                throw invalid("unknown option " + name + "; the options are " + String.join(", ", OPTIONS));
            }
            if (options.put(parts[0], parts.length > 1 ? decode(parts[1]) : "") != null) {
                throw invalid("the URL has the option " + parts[0] + " twice");
            }
        }
        for (String name : OPTIONS) {
            String value = Objects.toString(properties.get(name), properties.getProperty(name, ""));
            if (!value.isEmpty()) {
                options.put(name, value);
            }
        }
    }

    private static String decode(String text) throws SQLException {
        try {
            return URLDecoder.decode(text.replace("+", "%2B"), UTF_8);
        } catch (IllegalArgumentException e) {
            throw invalid("the URL is malformed; write % as %25");
        }
    }

    private Duration duration(String name, String fallback) throws SQLException {
        Matcher match = DURATION.matcher(options.getOrDefault(name, fallback));
        if (!match.matches()) {
            throw invalid(name + " must be a number of seconds, or a duration such as 500ms, 30s or 5m");
        }
        return Duration.ofNanos((long) (Double.parseDouble(match.group(1)) * NANOS.get(match.group(2))));
    }

    private boolean isOn(String name) throws SQLException {
        return List.of("on", "true", "1", "yes")
                .contains(choice(name, "on", "off", "true", "false", "1", "0", "yes", "no"));
    }

    /** The first one is the default. */
    private String choice(String name, String... choices) throws SQLException {
        String value = options.getOrDefault(name, choices[0]).toLowerCase(Locale.ROOT);
        if (!List.of(choices).contains(value)) {
            throw invalid(name + " must be one of " + String.join(", ", choices));
        }
        return value;
    }
}
