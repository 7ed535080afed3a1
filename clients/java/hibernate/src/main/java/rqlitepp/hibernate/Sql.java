package rqlitepp.hibernate;

import java.util.List;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.metamodel.mapping.JdbcMappingContainer;
import org.hibernate.sql.ast.SqlAstNodeRenderingMode;
import org.hibernate.sql.ast.SqlAstTranslator;
import org.hibernate.sql.ast.spi.SqlAppender;
import org.hibernate.sql.ast.tree.SqlAstNode;
import org.hibernate.sql.ast.tree.expression.SelfRenderingExpression;

/** A fragment of SQL in which ?1 to ?9 stand for other nodes. A node can occur several times. */
record Sql(String pattern, SqlAstNode... nodes) implements SelfRenderingExpression {
    /** The nodes, which must not be empty, with commas between them. */
    static Sql list(List<? extends SqlAstNode> nodes) {
        int half = nodes.size() / 2;
        return half == 0 ? new Sql("?1", nodes.get(0))
                : new Sql("?1,?2", list(nodes.subList(0, half)), list(nodes.subList(half, nodes.size())));
    }

    /** SQLite's min() or max(), but it ignores NULL, as least() and greatest() do on PostgreSQL. */
    static Sql extreme(String name, List<? extends SqlAstNode> nodes) {
        return new Sql(name + "(?1)",
                list(nodes.stream().map(each -> new Sql("coalesce(?1,?2)", each, list(nodes))).toList()));
    }

    @Override
    public void renderToSql(SqlAppender sql, SqlAstTranslator<?> translator, SessionFactoryImplementor factory) {
        String[] parts = pattern.split("\\?");
        sql.appendSql(parts[0]);
        for (int i = 1; i < parts.length; i++) {
            translator.render(nodes[parts[i].charAt(0) - '1'], SqlAstNodeRenderingMode.DEFAULT);
            sql.appendSql(parts[i].substring(1));
        }
    }

    @Override
    public JdbcMappingContainer getExpressionType() {
        return null;
    }
}
