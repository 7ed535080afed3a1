package rqlitepp.spring;

import java.util.List;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.batch.core.repository.dao.AbstractJdbcBatchMetadataDao;
import org.springframework.batch.core.repository.support.SimpleJobRepository;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.incrementer.AbstractColumnMaxValueIncrementer;

/**
 * Spring Batch inserts a row and takes max(rowid) as its ID, which with row locks can be that of another transaction.
 * Spring Boot has no setting for the incrementers, so this class replaces them in each finished job repository.
 */
final class BatchIds implements BeanPostProcessor {
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (AopProxyUtils.getSingletonTarget(bean) instanceof SimpleJobRepository repository) {
            DirectFieldAccessor fields = new DirectFieldAccessor(repository);
            for (String kind : List.of("jobInstance", "jobExecution", "stepExecution")) {
                String path = kind + "Dao." + kind + "Incrementer";
                if (fields.getPropertyValue(kind + "Dao") instanceof AbstractJdbcBatchMetadataDao
                        && fields.getPropertyValue(path) instanceof AbstractColumnMaxValueIncrementer stock
                        && stock.getClass().getSimpleName().equals("SqliteMaxValueIncrementer")) { // it is not public
                    fields.setPropertyValue(path, returningOwnId(stock));
                }
            }
        }
        return bean;
    }

    private static AbstractColumnMaxValueIncrementer returningOwnId(AbstractColumnMaxValueIncrementer stock) {
        JdbcTemplate jdbc = new JdbcTemplate(stock.getDataSource());
        String table = stock.getIncrementerName();
        return new AbstractColumnMaxValueIncrementer(stock.getDataSource(), table, stock.getColumnName()) {
            @Override
            protected long getNextKey() {
                long id = jdbc.queryForObject("INSERT INTO " + table + " VALUES(NULL) RETURNING rowid", Long.class);
                jdbc.update("DELETE FROM " + table + " WHERE rowid < ?", id);
                return id;
            }
        };
    }
}
