# Adds the TimescaleDB libraries of an earlier database image to a new one. images/build.sh uses it for EARLIER_IMAGE.
ARG IMAGE
ARG EARLIER_IMAGE
FROM $EARLIER_IMAGE AS earlier

FROM $IMAGE AS kept
COPY --from=earlier /usr/lib/postgresql /build/earlier
COPY images/postgres/keep_libraries.py /build/
RUN python3 -B /build/keep_libraries.py /build/earlier /usr/lib/postgresql /kept

FROM $IMAGE
COPY --from=kept /kept /usr/lib/postgresql
