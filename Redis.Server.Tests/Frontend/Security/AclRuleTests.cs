using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>Which ACL rules are accepted, and the text by which nodes compare permissions.</summary>
internal sealed class AclRuleTests
{
    private const string Digits63 = "123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

    private static readonly AclRules Rules = new(Workload.Table, allChannelsByDefault: false);

    [TestCase(AclRuleError.BadHash, $"#{Digits63}", $"#{Digits63}00", $"#{Digits63}A", $"!{Digits63}")]
    [TestCase(AclRuleError.Syntax, "%", "%~a", "%X~a", "%RX~a", "%RR~a", "~a b", "~a\n", "&a b", "+get|", "(+get on)")]
    [TestCase(AclRuleError.UnknownCommand, "+nope", "+@nope", "+nope|a", "+config|nope", "-get|a", "-nope|a",
        "-config|get|a", "+@array|a", "+json.a b")]
    [TestCase(AclRuleError.FirstArgumentOfSubcommand, "+config|get|a")]
    [TestCase(AclRuleError.Databases, "resetdbs", "db=1")]
    public void AnInvalidRule_IsRefused_AndKeptOutOfTheLog(AclRuleError error, params string[] rules)
    {
        foreach (string rule in rules)
        {
            Assert.That((Rules.Apply(Rules.NewUser(), rule), Rules.HasInvalidRule(["on", rule])),
                Is.EqualTo((error, true)), rule);
        }
    }

    [Test]
    public void APatternAfterAllKeys_IsRefused([Values("%R~a", "%X~a", "%~a")] string rule) =>
        Assert.That(Rules.Apply(Rules.Parse("allkeys"), rule), Is.EqualTo(AclRuleError.KeysAfterAll));

    [TestCase("+@all -config|get", "sanitize-payload resetchannels +@all -config|get")]
    [TestCase("allkeys allchannels allcommands alldbs", "sanitize-payload ~* &* +@all")]
    [TestCase("+@all skip-sanitize-payload nocommands", "skip-sanitize-payload resetchannels -@all")]
    [TestCase("+get (+set) clearselectors", "sanitize-payload resetchannels -@all +get")]
    [TestCase("on nopass ~* &* +@all (+set) reset", "sanitize-payload resetchannels -@all")]
    public void AValidRule_ChangesTheRights(string rules, string rights) =>
        Assert.That(AclText.Rules(Rules.Parse(rules)), Is.EqualTo($"off {rights}"));

    [TestCase("alldbs", AclRuleError.Syntax)]
    [TestCase("+arset", AclRuleError.UnknownCommand)]
    [TestCase("-@array", AclRuleError.UnknownCommand)]
    [TestCase("-commandlog|get", AclRuleError.UnknownCommand)]
    [TestCase("+JSON.GET", AclRuleError.UnknownCommand)]
    public void ARuleOfAnotherServer_IsAccepted_OnceAllMembersKnowIt(string rule, AclRuleError earlier)
    {
        AclRuleError At(int version) => new AclRules(Workload.Table, false, version).Apply(Rules.NewUser(), rule);

        Assert.That((At(GroupVersion.Redis88Details - 1), At(GroupVersion.Redis88Details)),
            Is.EqualTo((earlier, AclRuleError.None)));
    }

    [Test]
    public void DamagedRules_AreNotRead([Values("on (+get ~a", "on \"+get", "on +nope")] string text) =>
        Assert.That(() => Rules.Parse(text), Throws.TypeOf<FormatException>());

    [Test]
    public void TheCanonicalText_AllowsTheSameCommands(
        [Values("+@read -get +set", "+@all -@write +set -get", "+@hash +@list", "+config -config|set +select|1")]
        string rules)
    {
        AclRights rights = Rules.Parse(rules);

        Assert.That(Allowed(Rules.Parse(AclText.Permissions(rights, Workload.Table))), Is.EqualTo(Allowed(rights)));

        static IEnumerable<string> Allowed(AclRights rights) =>
            from top in Workload.Table.Commands
            from command in top.Subcommands.Prepend(top)
            let set = rights.Selectors[0].Commands
            select $"{command.FullName} {set.Has(command)} {string.Join(' ', set.FirstArguments(command))}";
    }

    /// <summary>A script can store this text, so an old entry must produce it again.</summary>
    [TestCase(AclReason.Command, "can't run this command or subcommand")]
    [TestCase(AclReason.Key, "can't access at least one of the keys mentioned in the command arguments")]
    [TestCase(AclReason.Channel, "can't publish to the channel mentioned in the command")]
    public void ADenialInAScriptOfRelease010_KeepsItsText(AclReason reason, string text) =>
        Assert.That(new AclDenial(reason, 0).LegacyReplyInScript(),
            Is.EqualTo($"The user executing the script {text}"));
}
