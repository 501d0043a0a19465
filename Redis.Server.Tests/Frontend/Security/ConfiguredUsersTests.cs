using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Commands;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>Where a node's users come from, and how the cluster's replicated users override them.</summary>
[TestFixture]
internal sealed class ConfiguredUsersTests
{
    private static readonly CommandTable Table = new([.. ReplicatedCommands.Rows, .. AclCommands.Rows]);

    [Test]
    public void RequirePass_IsTheDefaultUsersPassword()
    {
        UserDirectory users = Load("--requirepass", "secret");
        Assert.That(users.Authenticate("default"u8, "secret"u8), Is.SameAs(users.Default));
        Assert.That(users.Authenticate("default"u8, "wrong"u8), Is.Null);
        Assert.That(users.AllowsAnonymous, Is.False);
    }

    [Test]
    public void UserDirectives_MakeUsers()
    {
        UserDirectory users = Load("--user", "alice", "on", ">a", "~a*", "(+get", "~b)", "--requirepass", "x", "--user",
            "default", "on", "nopass", "+get");
        Assert.That(AclText.Rules(users.Find("alice")!.Rights),
            Does.EndWith("~a* resetchannels -@all (~b resetchannels -@all +get)"));
        Assert.That(users.AllowsAnonymous, Is.False, "requirepass counts beside a directive without passwords");
    }

    [TestCase("Error in user declaration '+nope': Unknown command or category name in ACL", "--user", "a", "+nope")]
    [TestCase("Error in user declaration '(hidden)': Syntax error", "--user", "a", "secret")]
    [TestCase("Error in user declaration '(hidden)': The password you", "--user", "a", "<secret")]
    [TestCase("Error in user declaration '(hidden)': The password hash", "--user", "a", "#secret")]
    [TestCase("Duplicate user found", "--user", "a", "on", "--user", "a", "off")]
    [TestCase("Unmatched parenthesis", "--user", "a", "(+get")]
    [TestCase("spaces or null characters", "--user", "a b", "on")]
    [TestCase("define either an ACL file or declare users directly", "--user", "a", "on", "--aclfile", "users.acl")]
    [TestCase("Aborting Redis startup because of ACL errors: Error loading ACLs, opening file", "--aclfile",
        "/nowhere/at.all")]
    public void InvalidUsers_AreReportedAtStartup(string reason, params string[] arguments) =>
        Assert.That(() => Load(arguments), Throws.InstanceOf<ConfigurationException>().With.Message.Contains(reason));

    [TestCase(GroupVersion.Redis88Details - 1, ExpectedResult = "off sanitize-payload resetchannels -@all +get")]
    [TestCase(GroupVersion.Redis88Details, ExpectedResult = "off sanitize-payload resetchannels -@all +arset +get")]
    public string AnEntry_CarriesOnlyTheConfiguredRulesThatAllMembersCanRead(int version)
    {
        byte[] request = TestClient.Encode(new Request("ACL", "SETUSER", "a", "on"));
        (_, byte[] entry) = new UserEntries(Load("--user", "a", "+arset", "+get"))
            .Rewrite(RequestParser.ArgsOf(request), version);
        return AclText.Decode(RequestParser.ArgsOf(entry)[4]);
    }

    [Test]
    public void TheClustersUsers_HideANodesOwn()
    {
        UserDirectory users = Load("--user", "alice", "on", ">a");
        AclUser alice = users.Find("alice")!;
        List<string> deleted = [];
        users.Deleted += user => deleted.Add(user.Name);
        users.Replicated.Set("alice", users.Rules.NewUser(), wasLocal: true);
        Assert.That(users.Find("alice"), Is.SameAs(alice), "connections keep their user");
        Assert.That(alice.Rights.IsEnabled, Is.False);
        Assert.That(users.Replicated.Delete("alice", isLocal: false));
        Assert.That(users.Replicated.Delete("alice", isLocal: false), Is.False);
        Assert.That(users.Find("alice"), Is.Null, "the configuration does not bring it back");
        Assert.That(deleted, Is.EqualTo(new[] { "alice" }));
    }

    [Test]
    public void ASnapshot_HoldsTheClustersUsers()
    {
        UserDirectory users = Load("--user", "own", "on", ">a");
        AclRules rules = users.Rules;
        _ = rules.Apply(rules.NewUser(), ["on", ">p", "%R~r*", "~a\"b", "&c", "+@all", "-@dangerous", "(+get ~x)"],
            out AclRights rights);
        users.Replicated.Set("alice", rights, wasLocal: false);
        users.Replicated.Set("own", rules.NewUser(), wasLocal: true);
        users.Replicated.Delete("own", isLocal: true);
        RdbExtras extras = [];
        users.Replicated.Save(extras);

        UserDirectory restored = Load("--user", "own", "on", ">a");
        restored.Replicated.Set("later", rules.NewUser(), wasLocal: false);
        restored.Replicated.Restore(extras);
        Assert.That(restored.All.Select(user => user.Name), Is.EqualTo(new[] { "alice", "default" }));
        Assert.That(AclText.Rules(restored.Find("alice")!.Rights), Is.EqualTo(AclText.Rules(rights)));
        restored.Replicated.Restore([]);
        Assert.That(restored.All.Select(user => user.Name), Is.EqualTo(new[] { "default", "own" }),
            "a file of a new cluster has none");
    }

    [Test]
    public void Rewrite_KeepsANodesOwnUsers()
    {
        ServerOptions options = CommandLine.Parse(ModuleList.All, ["--requirepass", "x"], TextReader.Null);
        UserDirectory users = new(Table, options.Security);
        ConfiguredUsers.Load(users, options);
        _ = users.Rules.Apply(users.Rules.NewUser(), ["on", "nopass", "~a", "+get"], out AclRights rights);
        users.SetLocal("alice", rights);
        users.Replicated.Set("bob", rights, wasLocal: false);
        string text = ConfigRewrite.Rewrite("port 1\n# mine\nuser old on\n", options.Table,
            ConfiguredUsers.Lines(users, options.Security));
        Assert.That(text,
            Does.StartWith("port 6379\n# mine\n").And.EndsWith("\nuser alice on nopass sanitize-payload ~a resetchannels -@all +get\n")
                .And.Not.Contain("old").And.Not.Contain("bob").And.Not.Contain("user default"));
    }

    [Test]
    public void Rewrite_IncludesTheClustersChangesToUsers()
    {
        ServerOptions options = CommandLine.Parse(ModuleList.All,
            ["--requirepass", "old", "--user", "alice", "on", ">a", "--user", "bob", "on", ">b"], TextReader.Null);
        UserDirectory users = new(Table, options.Security);
        ConfiguredUsers.Load(users, options);
        _ = users.Rules.Apply(users.Default.Rights, [">new", "<old"], out AclRights changed);
        users.Replicated.Set("default", changed, wasLocal: true);
        users.Replicated.Delete("alice", isLocal: true);
        string text = ConfigRewrite.Rewrite("requirepass old\nuser alice on >a\nuser bob on >b\n", options.Table,
            ConfiguredUsers.Lines(users, options.Security));

        ServerOptions rewritten = CommandLine.Parse(ModuleList.All, ["-"], new StringReader(text));
        UserDirectory restarted = new(Table, rewritten.Security);
        ConfiguredUsers.Load(restarted, rewritten);
        Assert.That(restarted.Authenticate("default"u8, "old"u8), Is.Null);
        Assert.That(restarted.Authenticate("default"u8, "new"u8), Is.Not.Null);
        Assert.That(restarted.All.Select(user => user.Name), Is.EqualTo(new[] { "bob", "default" }));
    }

    [Test]
    public void RequirePass_IsRefused_OnceTheDefaultUserIsTheClusters()
    {
        ServerOptions options = CommandLine.Parse(ModuleList.All, [], TextReader.Null);
        UserDirectory users = new(Table, options.Security);
        ConfiguredUsers.FollowRequirePass(users, options);
        Assert.That(options.Table.Set([("requirepass", "one")]), Is.Null);
        Assert.That(users.Authenticate("default"u8, "one"u8), Is.Not.Null);
        users.Replicated.Set("default", users.Default.Rights, wasLocal: true);
        Assert.That(options.Table.Set([("requirepass", "two")]),
            Does.StartWith("ERR CONFIG SET failed").And.Contain("ACL SETUSER default"));
        Assert.That(options.Security.RequirePass, Is.EqualTo("one"));
    }

    [TestCase("~a\"b", "(~'x +get)")]
    [TestCase("~a\\b", "(\"~a\\\"b)\" +get)")]
    [TestCase("%R~it's", "(\"~c)\" %W~d)", "(+get ~e*)", "&f'")]
    [TestCase("+set|a b", "+set|c\nd", "+get|(e", "+get|f)")]
    [TestCase("(\"+set|a b) c\" ~\u00FC)", "~\u00FC\u00A0\u0085*")]
    public void Rules_RoundTripThroughText(params string[] rules)
    {
        UserDirectory users = Load();
        Assert.That(users.Rules.Apply(users.Rules.NewUser(), ["on", .. rules], out AclRights rights), Is.Null);
        string text = AclText.Rules(rights);
        Assert.That(AclText.List(users.Rules.Parse(text)), Is.EqualTo(AclText.List(rights)));
        string path = Path.GetTempFileName();
        try
        {
            // a char is a byte: the third one is UTF-8, the fourth is not
            string[] names = ["", "it's", "Zo\u00C3\u00AB", "\u00EB", "a\\b", "#c"];
            foreach (string name in names)
                users.SetLocal(name, rights);
            AclFile.Save(path, users);
            Assert.That(AclFile.Load(path, users.Rules, [], out Dictionary<string, AclRights> loaded), Is.Null);
            File.WriteAllBytes(path,
                ByteText.Encode(
                    ConfigRewrite.Rewrite("", new ServerOptions(ModuleList.All).Table,
                        ConfiguredUsers.Lines(users, new ServerOptions(ModuleList.All).Security))));
            UserDirectory configured = Load(path);
            foreach (string name in names)
            {
                Assert.That(AclText.Rules(loaded[name]), Is.EqualTo(text), $"'{name}' in an aclfile");
                Assert.That(AclText.Rules(configured.Find(name)!.Rights),
                    Is.EqualTo(text), $"'{name}' in a configuration file");
            }
        }
        finally
        {
            File.Delete(path);
        }
    }

    [Test]
    public void AFirstArgumentWithSpaces_IsReadAsVersion010WroteIt() =>
        Assert.That(AclText.List(
            Load().Rules.Parse("on ~a resetchannels -@all +get|x +set|a b c +set|d (~e resetchannels -@all +get)")),
            Has.Member("+set|a b c").And.Member("+set|d"));

    private static UserDirectory Load(params string[] arguments)
    {
        ServerOptions options = CommandLine.Parse(ModuleList.All, arguments, TextReader.Null);
        UserDirectory users = new(Table, options.Security);
        ConfiguredUsers.Load(users, options);
        return users;
    }
}
