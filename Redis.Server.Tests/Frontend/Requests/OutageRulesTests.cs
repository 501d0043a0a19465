using NUnit.Framework;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Every cell of the table. The columns are the policies, in rising order.</summary>
internal sealed class OutageRulesTests
{
    [TestCase(OutageEvent.Timeout, false, "Error Wait Wait Wait")]
    [TestCase(OutageEvent.Timeout, true, "Error Wait Wait Wait")]
    [TestCase(OutageEvent.Expiry, false, "Error Close Close Close")]
    [TestCase(OutageEvent.Expiry, true, "Error Close Close Wait")]
    [TestCase(OutageEvent.Snapshot, false, "Error Close Close Close")]
    [TestCase(OutageEvent.Snapshot, true, "Error Close Wait Wait")]
    [TestCase(OutageEvent.Dismissal, false, "Close Close Close Close")]
    [TestCase(OutageEvent.Dismissal, true, "Close Close Wait Wait")]
    public void EventAndState_DecideForEachPolicy(OutageEvent what, bool mayCommit, string row) => Assert.That(
        Enum.GetValues<OutagePolicy>().Select(policy => $"{OutageRules.Decide(what, policy, mayCommit)}"),
        Is.EqualTo(row.Split(' ')));
}
