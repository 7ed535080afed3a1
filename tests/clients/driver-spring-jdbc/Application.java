package starter;

import java.lang.reflect.InvocationTargetException;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.IntConsumer;
import java.util.stream.IntStream;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.ApplicationContext;
import org.springframework.data.jdbc.repository.config.EnableJdbcRepositories;

/**
 * An application without JPA, for driver_spring_jdbc_test.py. Two contexts stand for two processes. It runs the named
 * static methods, and prints their outcomes for run.py. usage: java -ea starter.Application CLASS.METHOD...
 */
@SpringBootApplication
@EnableJdbcRepositories(considerNestedRepositories = true)
public class Application {
    static List<ApplicationContext> contexts;

    public static void main(String[] flows) throws ReflectiveOperationException {
        try (var first = SpringApplication.run(Application.class);
                var second = SpringApplication.run(Application.class)) {
            contexts = List.of(first, second);
            for (String flow : flows) {
                String[] names = flow.split("\\.");
                try {
                    Class.forName("starter." + names[0]).getDeclaredMethod(names[1]).invoke(null);
                    System.out.println("ok   " + flow);
                } catch (InvocationTargetException e) {
                    System.out.println("FAIL " + flow + ": " + e.getCause());
                    e.getCause().printStackTrace(System.out);
                }
            }
        }
    }

    static <T> T bean(Class<T> type) {
        return bean(type, 0);
    }

    static <T> T bean(Class<T> type, int worker) {
        return contexts.get(worker % 2).getBean(type);
    }

    /** Gives each of that many threads its number, and waits for them. */
    static void inParallel(int count, IntConsumer work) throws Exception {
        ExecutorService threads = Executors.newCachedThreadPool();
        try {
            List<Callable<Object>> tasks =
                    IntStream.range(0, count).mapToObj(i -> Executors.callable(() -> work.accept(i))).toList();
            for (var outcome : threads.invokeAll(tasks)) {
                outcome.get();
            }
        } finally {
            threads.shutdown();
        }
    }

    static String failureOf(Runnable action) {
        try {
            action.run();
        } catch (RuntimeException e) {
            return e + " " + e.getCause();
        }
        return "none";
    }
}
