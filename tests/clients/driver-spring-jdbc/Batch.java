package starter;

import static starter.Application.bean;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.Statement;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.IntConsumer;
import javax.sql.DataSource;
import org.springframework.batch.core.BatchStatus;
import org.springframework.batch.core.job.Job;
import org.springframework.batch.core.job.JobExecution;
import org.springframework.batch.core.job.JobExecutionException;
import org.springframework.batch.core.job.builder.JobBuilder;
import org.springframework.batch.core.job.parameters.JobParameters;
import org.springframework.batch.core.job.parameters.JobParametersBuilder;
import org.springframework.batch.core.launch.JobOperator;
import org.springframework.batch.core.repository.JobRepository;
import org.springframework.batch.core.step.builder.StepBuilder;
import org.springframework.batch.infrastructure.item.ExecutionContext;
import org.springframework.batch.infrastructure.repeat.RepeatStatus;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;
import org.springframework.transaction.PlatformTransactionManager;

/** Spring Batch's IDs. As a component, it lets a test pause a job after the insert that generates an ID. */
@Component
class Batch implements BeanPostProcessor {
    private static final ThreadLocal<Pause> PAUSE = new ThreadLocal<>();

    private record Pause(String table, Runnable meanwhile) {
    }

    static void concurrentJobsComplete() throws Exception {
        String count = "SELECT count(*) FROM BATCH_STEP_EXECUTION WHERE STATUS = 'COMPLETED'";
        int before = bean(JdbcTemplate.class).queryForObject(count, Integer.class);
        Application.inParallel(16, Batch::launch);
        assert bean(JdbcTemplate.class).queryForObject(count, Integer.class) == before + 16;
    }

    static void anOvertakenJobKeepsItsIds() {
        overtake("JOB_INSTANCE_SEQ", Batch::launch);
        overtake("STEP_EXECUTION_SEQ", Batch::launch);
        overtake("JOB_EXECUTION_SEQ", worker -> { // as in a restart; a new job would wait at the first table
            JobRepository repository = bean(JobRepository.class, worker);
            var instance = repository.findJobInstances("job").get(worker);
            repository.createJobExecution(instance, new JobParameters(), new ExecutionContext());
        });
    }

    private static void overtake(String table, IntConsumer work) {
        PAUSE.set(new Pause(table, () -> work.accept(1)));
        work.accept(0);
        assert PAUSE.get() == null : "no pause at " + table;
    }

    private static void launch(int worker) {
        JobRepository repository = bean(JobRepository.class, worker);
        Job job = new JobBuilder("job", repository).start(new StepBuilder("step", repository)
                .tasklet((step, chunk) -> RepeatStatus.FINISHED, bean(PlatformTransactionManager.class, worker))
                .build()).build();
        var parameters = new JobParametersBuilder().addString("id", UUID.randomUUID().toString()).toJobParameters();
        try {
            JobExecution execution = bean(JobOperator.class, worker).start(job, parameters);
            assert repository.getJobExecution(execution.getId()).getStatus() == BatchStatus.COMPLETED
                    : execution.getAllFailureExceptions();
        } catch (JobExecutionException e) {
            throw new AssertionError(e);
        }
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        return bean instanceof DataSource ? pausing(bean, DataSource.class) : bean;
    }

    /** Another job runs completely before the statement that follows the insert. */
    private static Object pausing(Object target, Class<?> type) {
        return Proxy.newProxyInstance(Batch.class.getClassLoader(), new Class<?>[] {type}, (self, method, values) -> {
            if (method.getName().equals("equals")) {
                return self == values[0];
            }
            Pause pause = PAUSE.get();
            if (pause != null && values != null
                    && String.valueOf(values[0]).matches("(?i)(select|delete) .*" + pause.table() + ".*")) {
                PAUSE.remove();
                CompletableFuture.runAsync(pause.meanwhile()).get(60, TimeUnit.SECONDS);
            }
            try {
                Object result = method.invoke(target, values);
                Class<?> returned = method.getReturnType();
                return returned == Connection.class || returned == Statement.class ? pausing(result, returned) : result;
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        });
    }
}
