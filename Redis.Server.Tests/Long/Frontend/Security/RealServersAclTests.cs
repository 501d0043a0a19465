using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>Rules and ACL files of Redis 8.8 and Valkey 9 are accepted with the same meaning.</summary>
[TestFixture]
[Category("Long")]
internal sealed class RealServersAclTests() : SingleNode("--aclfile", AclPath)
{
    private const string Default = "user default on nopass ~* &* +@all\n";

    private static readonly string AclPath = Path.Combine(Path.GetTempPath(), $"users-{Environment.ProcessId}.acl");

    static RealServersAclTests() => File.WriteAllText(AclPath, Default);

    [OneTimeTearDown]
    public void DeleteFile() => File.Delete(AclPath);

    [TestCase(RealRedis.Redis8)]
    [TestCase(RealRedis.Valkey)]
    public async Task EveryCommandAndCategory_IsAllowedInARule(string program)
    {
        using RealRedis real = await RealRedis.StartAsync(program, ClientProfile.Plain);
        using TestClient theirs = await real.ConnectAsync(), ours = await ConnectAsync();
        string[] names =
        [
            .. (await theirs.CallAsync("COMMAND", "LIST")).Elements.Select(name => name.AsString),
            .. (await theirs.CallAsync("ACL", "CAT")).Elements.Select(name => $"@{name.AsString}"),
        ];
        string[] rules = [.. names.SelectMany(name => new[] { $"+{name}", $"-{name}" })];
        Reply[] replies =
            await ours.PipelineAsync([.. rules.Select(rule => new Request("ACL", "SETUSER", "u", "reset", rule))]);
        Assert.That(rules, Has.Length.GreaterThan(600));
        Assert.That(rules.Where((_, i) => replies[i].AsString != "OK"), Is.Empty);
    }

    [TestCase(RealRedis.Redis8, "# a comment\n  # another\nuser a on")]
    [TestCase(RealRedis.Redis8, "user a on >it's ~it's &o'clock")]
    [TestCase(RealRedis.Redis8, "user a on >pa\"ss\" ~a\"b\"c ~back\\slash")]
    [TestCase(RealRedis.Redis8, "user a on +@all -cluster|reset -@array -arset +vadd +arset|x (~k +arget)")]
    [TestCase(RealRedis.Redis8, "user a skip-sanitize-payload %R~a %W~b (%RW~c &d +get +select|0)")]
    [TestCase(RealRedis.Valkey, "user a on alldbs +@all -commandlog|get -script|show (alldbs ~k +get)")]
    public async Task AFile_GivesTheSameUsers_AlsoAsEitherServerSavesIt(string program, string lines)
    {
        await File.WriteAllTextAsync(AclPath, $"{Default}{lines}\n");
        using RealRedis real = await RealRedis.StartAsync(program, ClientProfile.Plain, "--aclfile", AclPath);
        string users = (await real.AskAsync("ACL", "LIST")).Replace(" alldbs", "", StringComparison.Ordinal);
        foreach (Func<Task<string>> save in (Func<Task<string>>[])
            [() => Task.FromResult("+OK"), () => Node.AskAsync("ACL", "SAVE"), () => real.AskAsync("ACL", "SAVE")])
        {
            Assert.That(await save(), Is.EqualTo("+OK"));
            Assert.That(await Node.AskAsync("ACL", "LOAD"), Is.EqualTo("+OK"));
            Assert.That(await Node.AskAsync("ACL", "LIST"), Is.EqualTo(users));
        }
    }

    [TestCase("db=0,1", "single databases are not supported")]
    [TestCase("resetdbs", "single databases are not supported")]
    [TestCase("-cluster|nothing", "Unknown command")]
    [TestCase("-@array|x", "Unknown command")]
    public async Task ARuleThatCannotBeEnforced_IsRefused(string rule, string reason) =>
        Assert.That(await Node.AskAsync("ACL", "SETUSER", "u", rule), Does.Contain(reason));

    [TestCase("-arset")]
    [TestCase("-@json")]
    [TestCase("(+ft.search)")]
    [TestCase("alldbs")]
    public void OlderMembers_NeverGetSuchARule(string rule)
    {
        CommandTable table = new(DataCommands.Rows);
        AclRules older = new(table, false, GroupVersion.Redis88Details - 1), newer = new(table, false);
        Assert.That(older.Apply(older.NewUser(), [rule], out _), Is.Not.Null);
        Assert.That(newer.Apply(newer.NewUser(), ["+get", rule], out AclRights rights), Is.Null);
        string portable = AclText.Rules(rights, GroupVersion.Oldest);
        Assert.That(older.Parse(portable).Selectors[0].Commands.Has(table.Find("get"u8)!));
    }
}
