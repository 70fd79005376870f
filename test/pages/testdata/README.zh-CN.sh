systemctl stop kvorum
# The tutorial starts everything in the background, so it needs no second terminal.
rm /box/terminal/kvorum

## 快速开始
#skip the block builds and tests the source

## 安装
#skip the block builds the source

## 配置
#skip the block needs the configuration of a Redis
