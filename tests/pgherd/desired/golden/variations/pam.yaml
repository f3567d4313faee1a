StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              HUMAN_ROLE:
                value: humans
              PAM_OAUTH2:
                value: pam
