using System.Runtime.CompilerServices;

[assembly: CategorizeCases]
[assembly: CleanCertificateStores]
[assembly: SeededProperties]

namespace Raft.Core.Tests.Harness;

/// <summary>Prepares the process before any test runs.</summary>
file static class TestAssembly
{
    /// <summary>Processes that the tests start inherit the variable.</summary>
    [ModuleInitializer]
    internal static void CheckThreadRoles() =>
        Environment.SetEnvironmentVariable(Affinity.Variable, "1");
}
