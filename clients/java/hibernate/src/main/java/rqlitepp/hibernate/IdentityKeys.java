package rqlitepp.hibernate;

import jakarta.persistence.GeneratedValue;
import jakarta.persistence.GenerationType;
import jakarta.persistence.SequenceGenerator;
import jakarta.persistence.TableGenerator;
import java.lang.annotation.Annotation;
import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Member;
import java.util.Set;
import java.util.stream.Stream;
import org.hibernate.annotations.IdGeneratorType;
import org.hibernate.boot.ResourceStreamLocator;
import org.hibernate.boot.spi.AdditionalMappingContributions;
import org.hibernate.boot.spi.AdditionalMappingContributor;
import org.hibernate.boot.spi.InFlightMetadataCollector;
import org.hibernate.boot.spi.MetadataBuildingContext;
import org.hibernate.id.IdentityGenerator;
import org.hibernate.mapping.BasicValue;
import org.hibernate.mapping.PersistentClass;
import org.hibernate.mapping.RootClass;
import org.hibernate.mapping.Table;
import org.hibernate.mapping.UnionSubclass;

/**
 * With {@link RqliteDialect}, a plain {@code @GeneratedValue} of an integer is an identity column. Hibernate would
 * update a table of sequences on a second connection, which waits for the write lock of the first. A dialect cannot
 * choose the generator, so Hibernate loads this class as a service.
 */
public final class IdentityKeys implements AdditionalMappingContributor {
    private static final Set<Class<?>> INTEGERS =
            Set.of(Long.class, long.class, Integer.class, int.class, Short.class, short.class);

    @Override
    public String getContributorName() {
        return "rqlitepp";
    }

    @Override
    public void contribute(AdditionalMappingContributions contributions, InFlightMetadataCollector metadata,
            ResourceStreamLocator resources, MetadataBuildingContext context) {
        if (metadata.getDatabase().getDialect() instanceof RqliteDialect) {
            // This pass follows the one in which Hibernate chooses its generators.
            metadata.addSecondPass(entities -> entities.values().forEach(IdentityKeys::useIdentity));
        }
    }

    /** The auxiliary table of {@code @Temporal} and {@code @Audited} needs the ID before the insert. */
    private static void useIdentity(PersistentClass entity) {
        if (entity instanceof RootClass && entity.getIdentifier() instanceof BasicValue key && hasDefaultKey(entity)
                && hasRowid(entity.getTable()) && entity.getAuxiliaryTable() == null) {
            key.setCustomIdGeneratorCreator(context -> new IdentityGenerator());
            key.setColumnToIdentity();
        }
    }

    /** SQLite generates keys only in such a table. */
    static boolean hasRowid(Table table) {
        return !String.valueOf(table.getOptions()).matches("(?is).*without\\s+rowid.*");
    }

    /** The tables of InheritanceType.TABLE_PER_CLASS share their IDs, so they cannot have identity columns. */
    private static boolean hasDefaultKey(PersistentClass entity) {
        Class<?> type = entity.getMappedClass();
        if (type == null || !entity.hasIdentifierProperty()
                || entity.getSubclasses().stream().anyMatch(UnionSubclass.class::isInstance)) {
            return false;
        }
        Member member = entity.getIdentifierProperty().getGetter(type).getMember();
        if (!(member instanceof AnnotatedElement key)) {
            return false;
        }
        GeneratedValue generated = key.getAnnotation(GeneratedValue.class);
        Class<?> owner = member.getDeclaringClass();
        return generated != null && generated.strategy() == GenerationType.AUTO && generated.generator().isBlank()
                && INTEGERS.contains(entity.getIdentifier().getType().getReturnedClass())
                && Stream.of(key, type, owner, type.getPackage(), owner.getPackage())
                        .flatMap(element -> Stream.of(element.getAnnotations())).noneMatch(IdentityKeys::isGenerator);
    }

    private static boolean isGenerator(Annotation annotation) {
        return annotation instanceof SequenceGenerator || annotation instanceof TableGenerator
                || annotation.annotationType().isAnnotationPresent(IdGeneratorType.class);
    }
}
