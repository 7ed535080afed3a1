component(services DEPS base io text sql session transport executor store auth http hrana changes cluster database catalog
  access relay hosting)
