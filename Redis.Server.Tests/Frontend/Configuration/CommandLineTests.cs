using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Frontend.Configuration;

internal sealed class CommandLineTests
{
    private string _directory = "";

    [SetUp]
    public void CreateDirectory() => _directory = Directory.CreateTempSubdirectory("options-").FullName;

    [TearDown]
    public void DeleteDirectory() => Directory.Delete(_directory, recursive: true);

    [Test]
    public void RedisRaftsReadmeCommandLine_IsAccepted()
    {
        ServerOptions options = Parse(
            "--port", "5001", "--dir", _directory, "--dbfilename", "raft1.rdb", "--loadmodule", "redisraft.so",
            "--raft.log-filename", "raftlog1.db", "--raft.addr", "localhost:5001");

        Assert.Multiple(() =>
        {
            Assert.That(options.Port, Is.EqualTo(5001));
            Assert.That(options.Directory, Is.EqualTo(_directory));
            Assert.That(options.DbFileName, Is.EqualTo("raft1.rdb"));
            Assert.That(options.LoadedModules, Is.EqualTo(new[] { "redisraft.so" }));
            Assert.That(options.Raft.LogFileName, Is.EqualTo("raftlog1.db"));
            Assert.That(options.AdvertisedAddress, Is.EqualTo("localhost:5001"));
        });
    }

    [Test]
    public void Defaults_AreThoseOfRedisRaft_ExceptFollowerProxy()
    {
        RaftSection raft = Parse().Raft;
        Assert.Multiple(() =>
        {
            Assert.That(raft.RequestTimeout, Is.EqualTo(TimeSpan.FromMilliseconds(200)));
            Assert.That(raft.ElectionTimeout, Is.EqualTo(TimeSpan.FromSeconds(1)));
            Assert.That(raft.JoinTimeout, Is.EqualTo(TimeSpan.FromMinutes(2)));
            Assert.That(raft.BaseLogLimit, Is.EqualTo(128_000_000));
            Assert.That(raft.AppendReqMaxSize, Is.EqualTo(2_097_152));
            Assert.That(raft is { LogFsync: true, QuorumReads: QuorumReads.Yes, Forwards: true }, Is.True);
        });
    }

    [Test]
    public void CommandLine_OverridesTheFile()
    {
        string file = Write("redis.conf", "# a comment\nport 7000\nbind 127.0.0.1 ::1\nrequirepass \"a b\"\n");
        ServerOptions options = Parse(file, "--port", "7001");
        Assert.Multiple(() =>
        {
            Assert.That(options.Port, Is.EqualTo(7001));
            Assert.That(options.Bind, Is.EqualTo(new[] { "127.0.0.1", "::1" }));
            Assert.That(options.Security.RequirePass, Is.EqualTo("a b"));
            Assert.That(options.ConfigFile, Is.EqualTo(file));
        });
    }

    [Test]
    public void StandardInput_ComesAfterTheFileAndBeforeTheCommandLine()
    {
        string file = Write("redis.conf", "port 7000\ntimeout 5\nmaxclients 10\n");
        ServerOptions options = CommandLine.Parse(ModuleList.All, [file, "--maxclients", "12", "-"],
            new StringReader("timeout 6\nmaxclients 11\n"));
        Assert.That((options.Port, options.ClientTimeout.Seconds, options.MaxClients), Is.EqualTo((7000, 6, 12)));
    }

    [Test]
    public void Include_TakesOneFileOrAPattern()
    {
        Write("a.conf", "timeout 1\n");
        Write("b.conf", "timeout 2\n");
        string file = Write("redis.cfg", Include($"{_directory}/*.conf"));
        Assert.That(Parse(file).ClientTimeout, Is.EqualTo(TimeSpan.FromSeconds(2)));
    }

    /// <summary>As glob(3) does it for Redis.</summary>
    [TestCase("*.conf", 2)]
    [TestCase("[a]?conf", 1)]
    [TestCase("../*/a.conf", 1)]
    [TestCase("*.none", 0)]
    [TestCase("c*", 0)]
    [TestCase(".*", 3)]
    public void Include_TakesThePatternsOfRedis(string pattern, int timeout)
    {
        string folder = Directory.CreateDirectory(Path.Combine(_directory, "conf.d")).FullName;
        Directory.CreateDirectory(Path.Combine(folder, "cache"));
        foreach ((string name, int number) in new[] { ("b.conf", 2), ("a.conf", 1), (".hidden.conf", 3) })
            File.WriteAllText(Path.Combine(folder, name), $"timeout {number}\n");
        ServerOptions options = Parse(Write("redis.cfg", Include($"{folder}/{pattern}")));
        Assert.That(options.ClientTimeout.Seconds, Is.EqualTo(timeout));
        Assert.That(Refusal("--include", folder), Does.Contain("it is a directory"));
        Assert.That(Refusal("--include", ""), Does.Contain("wrong number of arguments"));
    }

    [Test]
    public void Include_IsRelativeToTheDirectoryInEffect()
    {
        Write("more.conf", "timeout 1\n");
        string file = Write("redis.cfg", $"dir {ConfigTokenizer.Quote(_directory)}\ninclude more.conf\n");
        Assert.That(Parse(file).ClientTimeout.Seconds, Is.EqualTo(1));
        Assert.That(Refusal("--include", "more.conf"), Does.Contain("can't open the config file"));
    }

    /// <summary>The forms that RedisRaft configurations have used over the years.</summary>
    [TestCase("raft.addr=localhost:5001 raft.follower-proxy=yes")]
    [TestCase("addr=localhost:5001 follower-proxy=yes")]
    [TestCase("raft-addr=localhost:5001 raft-follower-proxy=yes")]
    [TestCase("raft.addr localhost:5001 raft.follower-proxy yes")]
    [TestCase("--raft.addr localhost:5001 --raft.follower-proxy yes")]
    public void ArgumentsOfTheModuleRedisRaft_AreOptions(string arguments)
    {
        string line = $"loadmodule /usr/lib/redisraft.so {arguments} nonsense=1\n";
        ServerOptions options = Parse(Write("redis.conf", line));
        Assert.That((options.Raft.Address, options.Raft.Forwards), Is.EqualTo(("localhost:5001", true)));
        Assert.That(options.UnknownModuleArguments, Is.EqualTo(new[] { "nonsense" }));
        Assert.That(Refusal(Write("redis.conf", "loadmodule redisraft.so addr=nowhere")),
            Does.Contain("at line 1\n>>> 'raft.addr nowhere'\nargument must be an address"));
        Assert.That(Parse(Write("redis.conf", "loadmodule search.so addr=nowhere")).Raft.Address, Is.Empty);
    }

    [Test]
    public void AnEmptyFirstArgument_IsNoFile() => Assert.That(Parse("", "--port", "7001").Port, Is.EqualTo(7001));

    [Test]
    public void Include_OfItself_IsRefused()
    {
        string file = Write("loop.conf", Include($"{_directory}/loop.conf"));
        Assert.That(Refusal(file), Does.Contain("files include each other"));
    }

    [Test]
    public void ClientOutputBufferLimit_KeepsTheClassesItDoesNotName()
    {
        ServerOptions options = Parse("--client-output-buffer-limit", "pubsub", "1mb", "512kb", "10");
        Assert.That(options.OutputBufferLimits.PubSub, Is.EqualTo(new OutputBufferLimit(1 << 20, 512 << 10, 10)));
        Assert.That(options.OutputBufferLimits.Replica, Is.EqualTo(OutputBufferLimits.RedisDefaults.Replica));
    }

    [Test]
    public void DirectivesThatAreNotOptions_AreKept()
    {
        string file = Write("redis.conf", "user alice on >secret ~* +@all\nrename-command FLUSHALL \"\"\n");
        ServerOptions options = Parse(file);
        string[] alice = ["alice", "on", ">secret", "~*", "+@all"];
        Assert.That(options.Security.Users.Single().Arguments, Is.EqualTo(alice));
        Assert.That(options.Security.RenamedCommands.Single().Arguments, Is.EqualTo(new[] { "FLUSHALL", "" }));
    }

    /// <summary>
    /// Expected values are those of redis-server 7.0. All these forms occur in compose files and manifests.
    /// </summary>
    [Test]
    public void ArgumentFormsOfRedisServer_AreAccepted()
    {
        string more = Write("more.conf", "timeout 7\n");
        ServerOptions options = Parse(
            "--maxmemory 100mb", "--requirepass", "--a b", "--save", "--include", more, "--bind 127.0.0.1", "::1",
            "--save", "");
        Assert.Multiple(() =>
        {
            Assert.That(options.Data.MaxMemory, Is.EqualTo(100 << 20));
            Assert.That(options.Security.RequirePass, Is.EqualTo("--a b"), "the word behind a name is its value");
            Assert.That(options.ClientTimeout, Is.EqualTo(TimeSpan.FromSeconds(7)));
            Assert.That(options.Bind, Is.EqualTo(new[] { "127.0.0.1", "::1" }));
            Assert.That(() => Parse("--port 1", "--save"), Throws.Nothing, "no save points, at the end");
            Assert.That(Refusal("--include", "/does/not/exist"),
                Does.Contain($"Reading {Path.GetFullPath("/does/not/exist")}\n").And.Match("exist\n.*\ncan't open"));
            Assert.That(Refusal("--port", "--timeout", "5"), Does.Contain("'port --timeout 5'\nwrong number"));
            Assert.That(Refusal("--requirepass \"secret"), Does.Contain("Unbalanced quotes").And.Not.Contain("secret"));
            Assert.That(Refusal("-port", "1"), Does.Contain("an option starts with '--'"));
        });
    }

    [TestCase("list-max-ziplist-entries 512")]
    [TestCase("list-max-ziplist-value 64")]
    [TestCase("lua-replicate-commands yes")]
    public void DirectivesObsoleteInRedis7_AreIgnored(string line)
    {
        Assert.That(() => Parse(Write("redis.conf", line)), Throws.Nothing);
        Assert.That(Refusal(Write("redis.conf", line + " more")), Does.Contain("wrong number of arguments"));
    }

    /// <summary>A password may follow any mistyped word.</summary>
    [TestCase("requirepas secret", "requirepas (hidden)", "Bad directive or wrong number of arguments")]
    [TestCase("raft.cluster-pasword secret", "raft.cluster-pasword (hidden)",
        "Bad directive or wrong number of arguments")]
    [TestCase("requirepass=secret", "requirepass (hidden)")]
    [TestCase("requirepass = secret", "requirepass (hidden)")]
    [TestCase("requirepass the secret", "requirepass (hidden)")]
    [TestCase("rename-command CONFIG", "rename-command (hidden)")]
    [TestCase("maxclients none", "maxclients none")]
    public void ARefusedLine_ShowsNoPassword(string line, string shown, string reason = "")
    {
        string report = Refusal(Write("redis.conf", line));
        Assert.That(report, Does.Contain($">>> '{shown}'\n{reason}").And.Not.Contain("secret"));
        Assert.That(Refusal([.. $"--{line}".Split(' ')]),
            Does.Contain($">>> '{shown}'\n{reason}").And.Not.Contain("secret"));
    }

    /// <summary>
    /// Checked by --check-config and at startup, because neither the option table nor the parser can detect these.
    /// </summary>
    [TestCase("rename-command FOO bar", "at line 2\n>>> 'rename-command FOO bar'\nNo such command in rename-command")]
    [TestCase("rename-command GET x\nrename-command SET x", "at line 3\n>>> 'rename-command SET x'\nTarget command")]
    [TestCase("rename-command GET x\nrename-command GET y", "at line 3\n>>> 'rename-command GET y'\nNo such command")]
    [TestCase("user a on\nuser a >secret", "at line 3\n>>> 'user a (hidden)'\nError in user declaration 'a': ")]
    [TestCase("user a >secret +nope", "at line 2\n>>> 'user a (hidden)'\nError in user declaration '+nope': Unknown")]
    [TestCase("user a on secret ~*",
        "at line 2\n>>> 'user a (hidden)'\nError in user declaration '(hidden)': Syntax error")]
    [TestCase("user a <secret", "at line 2\n>>> 'user a (hidden)'\nError in user declaration '(hidden)': ")]
    [TestCase("aclfile no.acl", ">>> 'aclfile no.acl'\nAborting Redis startup because of ACL errors: ")]
    [TestCase("tls-port 7001\ntls-cert-file no.pem", "Failed to configure TLS: ")]
    [TestCase("port 0", "there is no way in: set port, tls-port or unixsocket")]
    public void SettingsThatANodeWouldRefuse_FailValidation(string lines, string report)
    {
        ServerOptions options = Parse(Write("redis.conf", $"port 7000\n{lines}\n"), "--dir", _directory);
        ConfigurationException refusal = Assert.Throws<ConfigurationException>(() => Node.Check(options))!;
        Assert.That(refusal.Report, Does.Contain(report).And.Not.Contain("secret"));
    }

    [TestCase("--cluster-enabled yes", "must be no: Redis Cluster and a Raft cluster exclude each other")]
    [TestCase("--maxmemory-policy foo", "argument(s) must be one of the following: volatile-lru")]
    [TestCase("--save abc", "Invalid save parameters")]
    [TestCase("--replicaof localhost 6379", "must be \"\": nodes join with RAFT.CLUSTER JOIN")]
    public void OptionsUnsupportedInACluster_AreRefusedByName(string arguments, string reason)
    {
        string report = Refusal(arguments.Split(' '));
        Assert.That(report, Does.Contain($">>> '{arguments[2..]}'").And.Contain(reason));
    }

    /// <summary>Debian's unit overrides "daemonize yes" of its file in this way.</summary>
    [Test]
    public void OptionsUnsupportedInACluster_MayBeOverridden()
    {
        string file = Write("redis.conf", "port 7000\ncluster-enabled yes\nreplicaof localhost 6379\n");
        string[] others = [file, "--replicaof", "NO", "one"];
        OptionTable taken = Parse([.. others, "--cluster-enabled", "no"]).Table;
        Assert.That(taken.Get(["cluster-enabled", "replicaof"]).Select(option => option.Value),
            Is.EquivalentTo(new[] { "no", "" }));
        Assert.That(Refusal(others), Does.Contain($"Reading {file}, at line 2\n>>> 'cluster-enabled yes'\nmust be no"));
    }

    [TestCase("", "appendonly", "yes")]
    [TestCase("appendonly yes", "appendonly", "yes")]
    [TestCase("", "appendfsync", "always")]
    [TestCase("raft.log-fsync no", "appendfsync", "no")]
    [TestCase("appendfsync everysec", "appendfsync", "everysec")]
    [TestCase("save 900 1\nsave \"300 10\"", "save", "900 1 300 10")]
    [TestCase("save 900 1\nsave \"\"", "save", "")]
    [TestCase("maxmemory 1gb\nmaxmemory-policy volatile-lru", "maxmemory-policy", "volatile-lru")]
    public void OptionsForKeepingData_AreAcceptedAndReported(string lines, string name, string value) =>
        Assert.That(Parse(Write("redis.conf", lines)).Table.Find(name)!.Text, Is.EqualTo(value));

    [Test]
    public void AllErrors_AreReportedTogether()
    {
        string report = Refusal(Write("redis.conf",
            "maxmemroy 1gb\nport 7000\ntimeout x\ncluster-enabled yes\n"));
        Assert.That(report, Does.Contain("line 1\n>>> 'maxmemroy (hidden)'").And.Contain("Did you mean maxmemory?")
            .And.Contain("line 3\n").And.Contain("line 4\n"));
    }

    [Test]
    public void AComment_MayFollowTheValue()
    {
        string hash = new('a', 64);
        ServerOptions options = Parse(Write("redis.conf",
            $"port 7000 # that's mine\nbind 127.0.0.1 #local\nrequirepass #a#b # \"\nuser a on #{hash} # a's\nsave \"\" # no\n"));
        Assert.That((options.Port, options.Bind.Single(), options.Security.RequirePass),
            Is.EqualTo((7000, "127.0.0.1", "#a#b")));
        Assert.That(options.Security.Users.Single().Arguments, Is.EqualTo(new[] { "a", "on", $"#{hash}" }));
    }

    [TestCase("election-timeout 5", "raft.election-timeout")]
    [TestCase("prot 5", "port")]
    [TestCase("tls_prot 5", "tls-port")]
    [TestCase("rename-comand GET x", "rename-command")]
    [TestCase("nonsense 5", "")]
    public void AMistypedName_GetsASuggestion(string line, string meant)
    {
        string report = Refusal(Write("redis.conf", line));
        Assert.That(report, meant.Length > 0 ? Does.EndWith($"Did you mean {meant}?") : Does.EndWith("arguments"));
    }

    [TestCase("raft.election-timeout 100", "raft.election-timeout (100) has to be longer than raft.request-timeout (200)")]
    [TestCase("tls-port 6379", "port and tls-port cannot both be 6379")]
    [TestCase("dbfilename a.db\nraft.log-filename a.db", "raft.log-filename and dbfilename name the same file")]
    [TestCase("raft.standalone yes\nraft.sharding yes\nraft.slot-config 0:9", "raft.standalone is for a single group")]
    [TestCase("change-stream changes\nraft.slot-config 0:9", "change-stream is for a single group")]
    [TestCase("raft.standalone member\nraft.follower-proxy no", "raft.standalone needs raft.follower-proxy yes")]
    [TestCase("tls-cluster yes", "tls-cluster needs a tls-port")]
    public void ConflictingValues_AreRefusedWithBothNames(string lines, string reason) =>
        Assert.That(Refusal(Write("redis.conf", lines)), Does.Contain($">>> '{lines.Split('\n')[^1]}'\n{reason}"));

    [Test]
    [Platform(Exclude = "Win", Reason = "Windows has no /dev/null.")]
    public void ADevice_MayTakeSeveralFiles() =>
        Assert.That(() => Parse("--logfile", "/dev/null", "--pidfile", "/dev/null"), Throws.Nothing);

    [TestCase("--save", "")]
    [TestCase("--save", "\"\"")]
    [TestCase("--save", "''")]
    [TestCase("--appendonly", "no")]
    [TestCase("--maxmemory-policy", "noeviction")]
    [TestCase("--replicaof", "")]
    public void EquivalentSettings_AreAccepted(string name, string value) =>
        Assert.That(() => Parse(name, value), Throws.Nothing);

    [TestCase("--databases 0", "argument must be between 1 and 2147483647 inclusive")]
    [TestCase("--port abc", "argument couldn't be parsed into an integer")]
    [TestCase("--port 65536", "argument must be between 0 and 65535 inclusive")]
    [TestCase("--port", "wrong number of arguments")]
    [TestCase("--port 1 2", "wrong number of arguments")]
    [TestCase("--raft.id -1", "argument must be between 0 and 2147483647 inclusive")]
    [TestCase("--raft.addr nowhere", "argument must be an address of the form host:port")]
    [TestCase("--raft.log-fsync maybe", "argument must be 'yes' or 'no'")]
    [TestCase("--raft.slot-config 5:2", "Not a valid slot config")]
    [TestCase("--dbfilename a/b", "dbfilename can't be a path, just a filename")]
    [TestCase("--dir /does/not/exist", "No such file or directory")]
    public void UnknownOrInvalidOptions_AreRefusedByName(string arguments, string reason) =>
        Assert.That(Refusal(arguments.Split(' ')), Does.Contain($">>> '{arguments[2..]}'\n{reason}"));

    [Test]
    public void ErrorInAFile_NamesTheLine()
    {
        string file = Write("redis.conf", "port 7000\n\nport \"70\n");
        Assert.That(Refusal(file), Does.Contain($"Reading {file}, at line 3\n>>> 'port \"70'\nUnbalanced quotes"));
        Assert.That(Refusal(Write("redis.conf", "requirepass \"secret")),
            Does.Contain("at line 1\n>>> 'requirepass (hidden)'\nUnbalanced quotes"));
    }

    [Test]
    public void ASecret_IsNotRepeatedInAnError() =>
        Assert.That(Refusal("--raft.cluster-password", "one", "two"),
            Does.Not.Contain("one").And.Contain("raft.cluster-password"));

    private static ServerOptions Parse(params string[] arguments) =>
        CommandLine.Parse(ModuleList.All, arguments, TextReader.Null);

    private static string Refusal(params string[] arguments) =>
        Assert.Throws<ConfigurationException>(() => Parse(arguments))!.Report;

    private static string Include(string path) => $"include {ConfigTokenizer.Quote(path)}\n";

    private string Write(string name, string text)
    {
        string path = Path.Combine(_directory, name);
        File.WriteAllText(path, text);
        return path;
    }
}
