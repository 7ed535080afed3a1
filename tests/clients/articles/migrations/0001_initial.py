from django.db import migrations, models

PAGE = models.OneToOneField("wagtailcore.page", models.CASCADE, auto_created=True, parent_link=True, primary_key=True)
FIELDS = [("page_ptr", PAGE), ("body", models.TextField(blank=True))]


class Migration(migrations.Migration):
    dependencies = [("wagtailcore", "0094_alter_page_locale")]
    operations = [migrations.CreateModel("Article", FIELDS, bases=("wagtailcore.page",))]
