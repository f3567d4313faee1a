apiVersion: pgherd.io/v1alpha1
kind: PostgresDatabase
metadata:
  name: acid-example
spec:
  # Character set, such as `UTF8`. It has to fit the locale.
  encoding: "UTF8"
  # Locale of the C library, such as `de_DE.UTF-8` or `C`.
  locale: "de_DE.UTF-8"
  # Sort order, instead of that of `locale`.
  lcCollate: "C"
  # Character classes, instead of those of `locale`.
  lcCtype: "C.UTF-8"
  # Sort with ICU, such as `de-DE`. Needs PostgreSQL 15.
  icuLocale: "de-DE"
  # The cluster, whose `spec.tenants` must admit this namespace. It can change only to one that has
  # the data.
  cluster:
    # Name of the cluster.
    name: "example"
    # Namespace of the cluster. The default is that of this object.
    namespace: "example"
  # Extensions to create, of those in the cluster's `spec.tenants.extensions`. They are never dropped.
  extensions: ["example"]
  # Makes the database a branch: a copy of this entry of the cluster's `spec.templates`, or `empty`. A
  # branch is dropped when its object is deleted or expires. The field cannot be added, changed or
  # removed later.
  from: "empty"
  # Your own Secret with the password, in this namespace. By default the password is generated.
  passwordFrom:
    # Name of the Secret. It needs no labels, and pgherd never changes it.
    name: "example"
    # Key whose value is the password.
    key: "example"
  # Name of the Secret that the operator writes in this namespace. The default is `NAME-postgres`.
  secretName: "example-db"
  # Further keys of the Secret, each with the usual key whose value it repeats, such as `DATABASE_URL:
  # uri`.
  secretKeys: {"DATABASE_URL": "uri"}
  # Time from the creation of this object until its branch is dropped, such as `48h`. The default is
  # `168h`.
  ttl: "48h"
