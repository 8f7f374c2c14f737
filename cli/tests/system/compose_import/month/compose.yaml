name: shop

x-app: &app
  build: .
  user: "1000:1000"
  environment:
    API_KEY: ${API_KEY}
  volumes: [./uploads:/data, ./conf:/conf:ro, static:/static]

services:
  migrate:
    <<: *app
    command: sh /app/migrate

  web:
    <<: *app
    command: [sh, -c, "trap exit TERM; httpd -f -p 8000 -h /app & wait"]
    ports: ["8080:8000"]
    restart: always
    deploy: {update_config: {order: start-first}}
    depends_on:
      migrate: {condition: service_completed_successfully}

  db:
    image: busybox:lab
    command: [sh, -c, "trap exit TERM; httpd -f -p 5432 -h /db & wait"]
    volumes: [db:/db]
    networks: [back]
    restart: always

  report:
    <<: *app
    command: [sh, -c, "cat /app/code /data/schema; echo $$API_KEY"]
    deploy: {replicas: 0}
    x-bosun: {schedule: "0 0 1 1 *"}

  mailing:
    image: busybox:lab
    command: echo sent
    profiles: [mail]

networks:
  back:

volumes:
  db:
  static:
