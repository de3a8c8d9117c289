# A bridge on a small volume. The volume is in memory, so it fills quickly and disappears with its container.
services:
  bridge:
    image: ${IMAGE}
    environment:
      ZOO_4LW_COMMANDS_WHITELIST: "*"
    ports:
      - "${PORT}:2181"
    volumes:
      - small:/data
    read_only: true

volumes:
  small:
    driver_opts:
      type: tmpfs
      device: tmpfs
      o: "size=${SIZE_MIB}m,uid=1000,gid=1000"
