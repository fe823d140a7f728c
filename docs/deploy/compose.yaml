# Tidegate on one machine. docs/operate/docker-systemd.md says how to use this file.
name: tidegate

services:
  tidegate:
    # No image is published yet: `docker build --tag tidegate .` in the repository builds it.
    image: tidegate
    pull_policy: never
    command: [serve]
    environment:
      TIDEGATE_DATA_DIR: /home/tidegate/data
      # Addresses inside the container. `ports` decides who can connect.
      TIDEGATE_LISTEN: 0.0.0.0:8080
      TIDEGATE_CONSOLE: 0.0.0.0:7204
    env_file:
      # Provider credentials such as OPENAI_API_KEY=..., and further TIDEGATE_ variables.
      - { path: .env, required: false }
    ports:
      - ${PUBLISH_API:-127.0.0.1:8080}:8080
      - ${PUBLISH_CONSOLE:-127.0.0.1:7204}:7204
    volumes:
      # The image's user owns these directories, so it also owns a new volume there.
      - data:/home/tidegate
      - backups:/home/tidegate/data/backups
      # For a configuration file and a certificate.
      - ./config:/etc/tidegate:ro
    healthcheck:
      test: [CMD, /tidegate, status, --ready]
      start_period: 10s
    restart: unless-stopped
    # Running requests get 60 s to finish.
    stop_grace_period: 75s
    ulimits:
      nofile: 131072
    # Unlike the default driver, this one rotates the log.
    logging: { driver: local }
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

volumes:
  data:
  # `docker compose down --volumes` never deletes an external volume. Create it once: `docker volume create tidegate_backups`.
  backups:
    name: ${COMPOSE_PROJECT_NAME}_backups
    external: true
