using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Execution;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>Entries and snapshots hold rules as text. Text that cannot be read again would stop every node.</summary>
internal sealed class StoredRulesTests
{
    private static readonly AclRules Rules =
        new(new CommandTable([.. ReplicatedCommands.Rows]), allChannelsByDefault: false);

    [Test]
    public void WhatSetUserAccepts_IsReadAgainUnchanged()
    {
        string[] words =
        [
            "~*", "%RW~*", "%R~*", "%W~*", "~a", "~", "%R", "~a)", "~(a", "~\"", "~'", "~\\", "&*", "&(", "&\"", "+get",
            "+get|a b", "+get|(", "+get|a)", "+get|\"", "-@all", "(%RW~* ~a)", "(~a", "+set)", "()", "(+get|a)",
        ];
        int accepted = 0;
        foreach (string[] rules in from a in words from b in words from c in words select new[] { a, b, c })
        {
            if (Rules.Apply(Rules.NewUser(), rules, out AclRights rights) is not null)
                continue;

            accepted++;
            string text = AclText.Rules(rights);
            Assert.That(AclText.Rules(Rules.Parse(text)), Is.EqualTo(text));
        }

        Assert.That(accepted, Is.GreaterThan(1000));
    }

    [TestCase("on ~* ~a +get", "%RW~* ~a")]
    [TestCase("on -@all (~* %R~a +get)", "(%RW~* %R~a")]
    public void WhatRelease020Wrote_IsRead(string text, string patterns) =>
        Assert.That(AclText.Rules(Rules.Parse(text)), Does.Contain(patterns));
}
