SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.magne_backlog (
    job text NOT NULL COLLATE pg_catalog."C",
    id text COLLATE pg_catalog."C",
    revision bigint NOT NULL,
    queue text NOT NULL,
    task text NOT NULL,
    waits_for text NOT NULL,
    expires bigint,
    ends bigint
);
CREATE TABLE public.magne_job (
    id text NOT NULL COLLATE pg_catalog."C",
    state text NOT NULL,
    version bigint NOT NULL,
    claim bigint NOT NULL,
    queue text,
    task text,
    digest bigint,
    attempt integer,
    node text,
    next text,
    started bigint,
    updated bigint NOT NULL,
    until bigint,
    cancelled bigint,
    args text,
    progress text,
    error text,
    result text,
    revision bigint,
    latest_revision bigint,
    failures text,
    replacement text
);
CREATE TABLE public.magne_key (
    key text NOT NULL,
    job text NOT NULL COLLATE pg_catalog."C",
    claim bigint NOT NULL,
    covered bigint NOT NULL,
    updated bigint NOT NULL
);
CREATE TABLE public.magne_meta (
    one integer NOT NULL,
    version integer NOT NULL,
    id text NOT NULL
);
CREATE TABLE public.magne_start (
    scope text NOT NULL COLLATE pg_catalog."C",
    number bigint NOT NULL,
    at bigint NOT NULL,
    updated bigint NOT NULL
);
CREATE TABLE public.magne_step (
    job text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    number integer NOT NULL,
    at bigint NOT NULL,
    due bigint,
    claim bigint,
    value text
);
CREATE TABLE public.magne_suspended (
    job text NOT NULL COLLATE pg_catalog."C",
    claim bigint NOT NULL,
    queue text NOT NULL,
    kind text NOT NULL,
    due bigint NOT NULL,
    retry bigint NOT NULL,
    message text NOT NULL
);
INSERT INTO public.magne_job VALUES ('invoice-1', 'failed', 24, 3793450733541741955, 'work', 'invoice', 9113015410029212735, 12, 'node', NULL, 1799417661467, 1799417661491, NULL, NULL, '{"args":[],"kwargs":{}}', NULL, '{"kind":"ValueError","message":"no address for Müller 😀 in attempt 12","reason":"max_attempts"}', NULL, NULL, NULL, '[{"attempt":1,"started":"2027-01-08T14:16:18.457Z","seconds":0.007,"node":"node","kind":"ValueError","message":"no address for Müller 😀 in attempt 1"},{"attempt":3,"started":"2027-01-08T14:16:19.697Z","seconds":0.026,"node":"node","kind":"ValueError","message":"no address for Müller 😀 in attempt 3"},{"attempt":4,"started":"2027-01-08T14:16:19.975Z","seconds":0.004,"node":"node","kind":"ValueError","message":"no address for Müller 😀 in attempt 4"},{"attempt":5,"started":"2027-01-08T14:16:20.159Z","seconds":0.005,"node":"node","kind":"ValueError","message":"no address for Müller 😀 in attempt 5"},{"attempt":6,"started":"2027-01-08T14:16:20.31Z","seconds":0.003,"node":"node","kind":"ValueError","message":"no address for Müller 😀 in attempt 6"},{"attempt":7,"started":"2027-01-08T14:16:20.482Z","seconds":0.022,"node":"node","kind":"ValueError","message":"no address for Müller 😀 in attempt 7"},{"attempt":8,"started":"2027-01-08T14:16:20.656Z","seconds":0.01,"node":"node","kind":"ValueError","message":"no address for Müller 😀 in attempt 8"},{"attempt":9,"started":"2027-01-08T14:16:20.879Z","seconds":0.007,"node":"node","kind":"ValueError","message":"no address for Müller 😀 in attempt 9"},{"attempt":10,"started":"2027-01-08T14:16:21.095Z","seconds":0.005,"node":"node","kind":"ValueError","message":"no address for Müller 😀 in attempt 10"},{"attempt":11,"started":"2027-01-08T14:16:21.286Z","seconds":0.038,"node":"node","kind":"ValueError","message":"no address for Müller 😀 in attempt 11"},{"attempt":12,"started":"2027-01-08T14:16:21.467Z","seconds":0.001,"node":"node","kind":"ValueError","message":"no address for Müller 😀 in attempt 12","traceback":"Traceback (most recent call last):\n  File \"/tmp/tmp.GcDPy9JDOj/app.py\", line 13, in invoice\n    raise ValueError(f\"no address for Müller 😀 in attempt {current().attempt}\")\nValueError: no address for Müller 😀 in attempt 12\n"}]', NULL);
INSERT INTO public.magne_job VALUES ('reused', 'cancelled', 1, 0, NULL, NULL, NULL, NULL, NULL, NULL, NULL, 1799417675695, 1831040075695, 1799417675695, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('mail-1', 'cancelled', 4, 0, 'work', 'mail', 2748589479198662343, 1, 'node', NULL, NULL, 1799417685145, 1831040085145, 1799417685145, '{"args":[],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_key VALUES ('request:a5c437418a82e042dd03400d6ff3306e', '', 0, 0, 1799417675734);
INSERT INTO public.magne_meta VALUES (1, 1, 'B6LH5UBJ2MWIKVGAJMCEFXYTQV');
ALTER TABLE ONLY public.magne_backlog
    ADD CONSTRAINT magne_backlog_pkey PRIMARY KEY (job);
ALTER TABLE ONLY public.magne_job
    ADD CONSTRAINT magne_job_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.magne_key
    ADD CONSTRAINT magne_key_pkey PRIMARY KEY (key);
ALTER TABLE ONLY public.magne_meta
    ADD CONSTRAINT magne_meta_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.magne_start
    ADD CONSTRAINT magne_start_pkey PRIMARY KEY (scope, number);
ALTER TABLE ONLY public.magne_step
    ADD CONSTRAINT magne_step_pkey PRIMARY KEY (job, name);
ALTER TABLE ONLY public.magne_suspended
    ADD CONSTRAINT magne_suspended_pkey PRIMARY KEY (job);
CREATE INDEX magne_backlog_ends ON public.magne_backlog USING btree (queue, ends) WHERE (ends IS NOT NULL);
CREATE INDEX magne_backlog_id ON public.magne_backlog USING btree (id);
CREATE INDEX magne_backlog_queue ON public.magne_backlog USING btree (queue, waits_for);
CREATE INDEX magne_job_queue ON public.magne_job USING btree ((((state || ':'::text) || queue)), updated);
CREATE INDEX magne_job_state ON public.magne_job USING btree (state, updated);
CREATE INDEX magne_job_task ON public.magne_job USING btree ((((state || ':'::text) || task)), updated);
CREATE INDEX magne_key_updated ON public.magne_key USING btree (updated);
CREATE INDEX magne_start_updated ON public.magne_start USING btree (updated);
CREATE INDEX magne_suspended_due ON public.magne_suspended USING btree (due);
CREATE INDEX magne_suspended_queue ON public.magne_suspended USING btree (queue, kind, due);
ALTER TABLE ONLY public.magne_backlog
    ADD CONSTRAINT magne_backlog_job_fkey FOREIGN KEY (job) REFERENCES public.magne_suspended(job) ON DELETE CASCADE;
ALTER TABLE ONLY public.magne_step
    ADD CONSTRAINT magne_step_job_fkey FOREIGN KEY (job) REFERENCES public.magne_job(id) ON DELETE CASCADE;
ALTER TABLE ONLY public.magne_suspended
    ADD CONSTRAINT magne_suspended_job_fkey FOREIGN KEY (job) REFERENCES public.magne_job(id) ON DELETE CASCADE;
