# A mail when a Job fails. The Notification starts a Job from the template of the CronJob `mail`, whose schedule is suspended, and the Job
# sends the text by curl.
#
# Before you apply it, write your mail server, your account and the receiver into the Secret. Watch for: `bosun get jobs` shows a Job
# `mail-...` at once, which sends a first mail, and another one about the Job `broken` a few seconds later. `bosun logs job/mail-...` says
# why if no mail arrives. Only Bosun knows the kind Notification.
apiVersion: v1
kind: Secret
metadata:
  name: mail
stringData:
  SERVER: smtps://smtp.example.org:465
  USER: me@example.org
  PASSWORD: open sesame
  FROM: me@example.org
  TO: team@example.org
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: mail
spec:
  schedule: "@yearly"
  suspend: true
  jobTemplate:
    spec:
      backoffLimit: 5
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: curl
            image: curlimages/curl
            envFrom:
            - secretRef:
                name: mail
            command:
            - sh
            - -c
            - |
              printf '%s\n' "From: $FROM" "To: $TO" "Subject: $BOSUN_TITLE" "Content-Type: text/plain; charset=utf-8" "" "$BOSUN_MESSAGE" |
                curl --silent --show-error --crlf --url "$SERVER" --user "$USER:$PASSWORD" --mail-from "$FROM" --mail-rcpt "$TO" --upload-file -
---
apiVersion: bosun.dev/v1
kind: Notification
metadata:
  name: mail
spec:
  cronJobName: mail
---
apiVersion: batch/v1
kind: Job
metadata:
  name: broken
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: main
        command: [sh, -c, "echo this goes wrong; exit 3"]
