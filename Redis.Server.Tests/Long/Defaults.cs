using System.Runtime.CompilerServices;
using NUnit.Framework;
using Raft.Core.Tests.Harness;

[assembly: Category("Long")]
[assembly: SeededProperties]

namespace Redis.Server.Tests;

internal static class Defaults
{
    [ModuleInitializer]
    internal static void CheckThreadRoles() => TestDefaults.CheckThreadRoles();
}
