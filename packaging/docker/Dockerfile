# docker build -f packaging/docker/Dockerfile -t rqlite .
FROM debian:bookworm AS build
# git tells the build its commit.
RUN apt-get update && apt-get install -y --no-install-recommends git
# ./dev installs GCC, CMake and Python with it.
COPY --from=mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
COPY . /src
WORKDIR /src
RUN ./dev build && cmake --install build/release --prefix /out

# What SQLITE_EXTENSIONS can name: archives of libraries, /opt/extensions/NAME.zip.
FROM debian:bookworm AS extensions
RUN apt-get update && apt-get install -y --no-install-recommends python3-pip zip
WORKDIR /extensions
RUN pip download --no-deps --only-binary=:all: --dest wheels sqlite-vec==0.1.9 \
    && python3 -m zipfile -e wheels/sqlite_vec-*.whl sqlite-vec && zip -j sqlite-vec.zip sqlite-vec/sqlite_vec/vec0.so

FROM debian:bookworm-slim
# The group root may write: whoever gives the container another user id (`--user 5000`, OpenShift) has that group.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates wget && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 1000 rqlite \
    && useradd --uid 1000 --gid 1000 --home-dir /rqlite --no-create-home --shell /usr/sbin/nologin rqlite \
    && install -d -o rqlite -g root -m 0775 /rqlite /rqlite/file && install -d /opt/extensions
COPY --from=build /out/bin/rqlited /out/bin/rqlite /out/bin/rqbench /bin/
COPY --from=build /out/share/doc/rqlite /usr/share/doc/rqlite
COPY --from=extensions /extensions/*.zip /opt/extensions/
COPY packaging/docker/docker-entrypoint.sh /bin/
VOLUME /rqlite/file
EXPOSE 4001 4002
# A number, because Kubernetes's runAsNonRoot cannot check a name.
USER 1000:1000
STOPSIGNAL SIGTERM
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["run"]
