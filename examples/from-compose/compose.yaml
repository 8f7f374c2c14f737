# A shop with a database, a migration and a worker. docs/guides/from-compose.md brings it to Bosun.
name: shop

x-client: &client
  image: postgres:17
  environment:
    PGHOST: shop_db
    PGUSER: postgres
    PGPASSWORD: ${DB_PASSWORD:?}

services:
  shop_db:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD:?}
    ports: ["127.0.0.1:15432:5432"]
    volumes: ["db_data:/var/lib/postgresql/data"]
    healthcheck:
      test: pg_isready --host 127.0.0.1
      interval: 2s
    restart: always

  migrate:
    <<: *client
    command: psql --set ON_ERROR_STOP=1 --file /schema.sql
    volumes: ["./schema.sql:/schema.sql:ro"]
    depends_on:
      shop_db: {condition: service_healthy}

  worker:
    <<: *client
    command:
      - sh
      - -c
      - |
        trap exit INT
        while psql -qc 'update orders set shipped = true where not shipped'; do sleep 1; done
    depends_on:
      migrate: {condition: service_completed_successfully}
    restart: always

  worker-psql:
    extends: worker
    command: psql -c "insert into orders values ('the daily bread')"
    deploy: {replicas: 0}
    x-bosun: {schedule: "0 6 * * *"}

volumes:
  db_data:
