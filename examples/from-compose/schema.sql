create table if not exists orders (item text, shipped boolean default false);
