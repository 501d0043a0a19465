using NUnit.Framework.Interfaces;
using NUnit.Framework.Internal;

namespace Redis.Server.Tests.Harness;

/// <summary>Keeps other processes out of the default tests, whose verdict must not depend on the machine.</summary>
internal static class TestStage
{
    /// <summary>Throws if the running test is one of the default tests.</summary>
    public static void RequireLong(string action)
    {
        TestExecutionContext context = TestExecutionContext.CurrentContext;
        if (context is not TestExecutionContext.AdhocContext && !IsLong(context.CurrentTest))
            throw new InvalidOperationException($"A test that {action} needs [Category(\"Long\")].");
    }

    /// <summary>The set-up of a fixture runs for each of its tests, so all of them must be long.</summary>
    private static bool IsLong(ITest test) => IsMarked(test) || (test.HasChildren && test.Tests.All(IsLong));

    private static bool IsMarked(ITest? test) =>
        test is not null && (test.Properties[PropertyNames.Category].Contains("Long") || IsMarked(test.Parent));
}
