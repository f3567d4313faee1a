StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            volumeMounts:
              /etc/aws:
                name: aws
                mountPath: /etc/aws
          exporter:
            volumeMounts:
              /etc/aws:
                name: aws
                mountPath: /etc/aws
        volumes:
          order:
          - dshm
          - aws
          aws:
            name: aws
            secret:
              secretName: aws
CronJob/logical-backup-acid-demo:
  spec:
    jobTemplate:
      spec:
        template:
          spec:
            volumes:
            - name: aws
              secret:
                secretName: aws
            containers:
              logical-backup:
                volumeMounts:
                - name: aws
                  mountPath: /etc/aws
