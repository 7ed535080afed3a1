package starter;

import static starter.Application.bean;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;
import javax.sql.DataSource;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;
import rqlitepp.spring.Defaults;

/** What the starter selects, and what it leaves alone. */
final class Properties {
    static final String URL = "spring.datasource.url";
    static final String DRIVER = "spring.datasource.driver-class-name";

    static void poolHasReadCommitted() throws SQLException {
        try (Connection connection = bean(DataSource.class).getConnection()) {
            assert connection.getTransactionIsolation() == Connection.TRANSACTION_READ_COMMITTED;
            assert connection.getMetaData().getURL().contains("compatibility=postgresql")
                    == Application.contexts.get(0).getEnvironment().getProperty(URL).contains("compatibility");
        }
    }

    static void onlyEdition2ChangesTheMode() {
        for (String rest : new String[] {"", "?edition=1", "?edition=2&transaction_mode=immediate", "?ca=edition=2",
            "?transaction_mode=deferred&edition=2"}) {
            var environment = configured(Map.of(URL, "jdbc:rqlites://u:a&edition=2&@db/shop" + rest));
            assert environment.getProperty(URL).equals("jdbc:rqlites://u:a&edition=2&@db/shop" + rest) : rest;
            assert environment.getProperty(DRIVER).equals("rqlitepp.Driver");
        }
        assert configured(Map.of(URL, "${base}&edition=2", "base", "jdbc:rqlite://db?level=weak")).getProperty(URL)
                .equals("jdbc:rqlite://db?transaction_mode=read_committed&level=weak&edition=2");
    }

    static void explicitPropertiesWin() {
        assert configured(Map.of(URL, "jdbc:rqlite://db", DRIVER, "own")).getProperty(DRIVER).equals("own");
        var environment = configured(Map.of(URL, "jdbc:rqlite://db", "spring.jpa.database", "h2"));
        assert !environment.containsProperty("spring.jpa.database-platform");
    }

    static void otherDatabasesGetNothing() {
        int sources = configured(Map.of()).getPropertySources().size();
        for (String url : new String[] {"jdbc:postgresql://db/shop?edition=2", "jdbc:sqlite:a.db", "${undefined}"}) {
            assert configured(Map.of(URL, url)).getPropertySources().size() == sources : url;
        }
    }

    /** The properties arrive after the initializer and in the last place, like those of a @PropertySource. */
    private static ConfigurableEnvironment configured(Map<String, String> properties) {
        try (var context = new GenericApplicationContext()) {
            new Defaults().initialize(context);
            context.getEnvironment().getPropertySources()
                    .addLast(new MapPropertySource("test", new HashMap<>(properties)));
            context.refresh();
            return context.getEnvironment();
        }
    }
}
