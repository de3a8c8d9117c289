# Scrapes the bridge every five seconds.
global:
  scrape_interval: 5s

scrape_configs:
  - job_name: zkbridge
    static_configs:
      - targets: ["bridge:7000"]
