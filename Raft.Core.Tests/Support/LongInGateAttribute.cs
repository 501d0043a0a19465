using NUnit.Framework.Interfaces;
using NUnit.Framework.Internal;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Marks a test that needs no other program, but is too slow for the default tests. Its cases get the categories Long
/// and Gate, so <c>.ci/run</c> runs them.
/// </summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class LongInGateAttribute : Attribute
{
    /// <summary>The same categories, for a variant of a fixture.</summary>
    public const string Categories = "Long,Gate";

    /// <summary>How many cases stay default tests. They are spread evenly, beginning with the first.</summary>
    public int DefaultCases { get; set; }
}

/// <summary>Carries out <see cref="LongInGateAttribute"/>. Only an assembly's attributes see the cases.</summary>
[AttributeUsage(AttributeTargets.Assembly)]
internal sealed class CategorizeCasesAttribute : Attribute, IApplyToTest
{
    public void ApplyToTest(Test test)
    {
        if (test.Method?.GetCustomAttributes<LongInGateAttribute>(inherit: true) is not [{ DefaultCases: int kept }])
        {
            foreach (ITest child in test.Tests)
                ApplyToTest((Test)child);
            return;
        }

        ITest[] cases = test.HasChildren ? [.. test.Tests.Where(one => !IsLong(one))] : [test];
        foreach ((int index, ITest one) in cases.Index())
        {
            if (index * kept % cases.Length < kept || IsLong(one))
                continue;

            foreach (string category in LongInGateAttribute.Categories.Split(','))
                one.Properties.Add(PropertyNames.Category, category);
        }
    }

    // A case that is long for another reason may need a program that the gate lacks.
    private static bool IsLong(ITest? test) =>
        test is not null && (test.Properties[PropertyNames.Category].Contains("Long") || IsLong(test.Parent));
}
