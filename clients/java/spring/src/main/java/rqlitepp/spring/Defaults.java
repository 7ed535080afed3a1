package rqlitepp.spring;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.util.ClassUtils;

/**
 * Adds the properties that a URL of our driver needs, below those of the application. It never selects an encoding.
 * Unlike an auto-configuration, an initializer also runs in sliced tests such as {@code @DataJpaTest}.
 */
public final class Defaults implements ApplicationContextInitializer<ConfigurableApplicationContext> {
    @Override
    public void initialize(ConfigurableApplicationContext context) {
        // By then, the environment also has the files of @PropertySource.
        context.addBeanFactoryPostProcessor(beans -> configure(context.getEnvironment(), beans));
    }

    private static void configure(ConfigurableEnvironment environment, ConfigurableListableBeanFactory beans) {
        Map<String, Object> defaults = new HashMap<>();
        Map<String, Object> urls = new HashMap<>();
        for (String prefix : List.of("spring.datasource.", "spring.flyway.", "spring.liquibase.")) {
            // getProperty() would fail if an unused URL had a placeholder that nothing defines.
            String url = environment.resolvePlaceholders("${" + prefix + "url:}").strip();
            if (url.matches("(?is)jdbc:rqlites?:.*")) {
                defaults.put(prefix + "driver-class-name", "rqlitepp.Driver");
                urls.put(prefix + "url", withMode(url));
            }
        }
        if (urls.containsKey("spring.datasource.url")) {
            if (!environment.containsProperty("spring.jpa.database")) { // which also selects a dialect
                defaults.put("spring.jpa.database-platform", "rqlitepp.hibernate.RqliteDialect");
            }
            if (ClassUtils.isPresent("org.springframework.batch.core.Entity", beans.getBeanClassLoader())) {
                beans.addBeanPostProcessor(new BatchIds());
            }
        }
        if (!urls.isEmpty()) {
            environment.getPropertySources().addFirst(new MapPropertySource("rqlitepp-urls", urls));
            environment.getPropertySources().addLast(new MapPropertySource("rqlitepp-defaults", defaults));
        }
    }

    /** The URL reaches every kind of pool. A property of the pool still wins, because it overrides the URL. */
    private static String withMode(String url) {
        List<String> options = List.of(url.replaceFirst("^[^?]*\\??", "").split("&"));
        boolean hasMode = options.stream().anyMatch(option -> option.startsWith("transaction_mode="));
        return options.contains("edition=2") && !hasMode
                ? url.replaceFirst("\\?", "?transaction_mode=read_committed&") : url;
    }
}
